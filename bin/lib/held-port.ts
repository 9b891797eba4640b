/**
 * Tells a server whether its port has stayed open since the previous process served, and when that was.
 *
 * An idle server must not write to its disk, so the record is in timestamps: those of the first inherited
 * socket, which only its owner may set, and those of a file in the unit's runtime directory. The access
 * time names the socket, and the modification time is the machine's uptime. The packaged unit copies
 * both to `STOPPED_FILE` whenever the service ends, and writes there how it has ended.
 */
import fs from 'node:fs'
import { crc32 } from 'node:zlib'
import { FIRST_FD } from '../../src/io/inherited-sockets.ts'
import { sleep } from '../../src/io/io.ts'
import { runProgram } from '../../src/io/run-program.ts'
import { SERVED_FILE, STOPPED_FILE } from '../../src/options/service-paths.ts'
import type { HeldPort } from '../../src/server/options.ts'
import { io, readOrEmpty } from './io.ts'
import { isLocalService } from './local-service.ts'

/** A busy systemd must not delay the start. */
const SYSTEMD_MS = 1_000
/** The service's result, and the state of the system. */
const SHUTDOWN = 'success stopping\n'

export class InheritedPort implements HeldPort {
  /** Whether only this machine can connect. */
  isLocal = false
  readonly inheritedMs = io.clock.monotonicMs()
  readonly #inode = fs.fstatSync(FIRST_FD).ino
  readonly #name = crc32(`${io.process.boot} ${this.#inode}`) >>> 1

  servedMsAgo(): number {
    const records = [fs.fstatSync(FIRST_FD), ...serviceRecords()]
    const own = records.filter(({ atimeMs }) => Math.round(atimeMs / 1_000) === this.#name)
    return io.clock.passedMs() - Math.max(...own.map(({ mtimeMs }) => mtimeMs))
  }

  /** systemd starts ordinary services, and so the applications, only after basic.target. */
  async bootedMsAgo(): Promise<number> {
    const isFirstStart = isLocalService && !fs.existsSync(SERVED_FILE)
    if (!this.isLocal || !isFirstStart || readOrEmpty(STOPPED_FILE) !== SHUTDOWN)
      return Number.POSITIVE_INFINITY
    const property = '--property=ActiveEnterTimestampMonotonic'
    const asked = runProgram('systemctl', 'show', '--value', property, 'basic.target').catch(
      () => '',
    )
    const bootedUs = Number(await Promise.race([asked, sleep(io.timers, SYSTEMD_MS)]))
    return bootedUs > 0
      ? (Number(process.hrtime.bigint() / 1_000n) - bootedUs) / 1_000
      : Number.POSITIVE_INFINITY
  }

  recordServed(): void {
    this.#record(this.#name)
  }

  recordRefusal(): void {
    this.#record(0)
  }

  #record(name: number): void {
    const uptimeS = io.clock.passedMs() / 1_000
    try {
      if (isLocalService) {
        fs.closeSync(fs.openSync(SERVED_FILE, 'a'))
        fs.utimesSync(SERVED_FILE, name, uptimeS)
      } else if (fs.fstatSync(FIRST_FD).ino === this.#inode) fs.futimesSync(FIRST_FD, name, uptimeS)
    } catch {
      // The next process then takes the port for closed.
    }
  }
}

/** The later record alone, because a refusal has voided the earlier. */
function serviceRecords(): fs.Stats[] {
  const paths = isLocalService ? [SERVED_FILE, STOPPED_FILE] : []
  return paths.flatMap((path) => (fs.existsSync(path) ? fs.statSync(path) : [])).slice(0, 1)
}
