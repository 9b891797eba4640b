/** One takeover, undo, invite, join or leave: its dialogue, its temporary files, and the cleanup after any outcome. */
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { explain } from '../../../src/admin/explain.ts'
import { sleep } from '../../../src/io/io.ts'
import { printableMessage } from '../../../src/protocol/printable.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { onStopSignal, terminateIfHungUp } from '../../lib/signals.ts'
import { isRoot } from '../serve/process.ts'
import {
  isActive,
  isTakenOver,
  MEMCACHED,
  reload,
  runProgram,
  SERVICE,
  STAGED,
  STAGED_MEMCACHED,
  stopTemporary,
} from './systemd.ts'

/** In memory, so that a full disk or a power failure leaves nothing behind. */
export const WORK_DIRECTORY = '/run/raftcached-takeover'
export const MEMORY_DIRECTORY = `${WORK_DIRECTORY}/memory`
const HOLD_FILE = `${WORK_DIRECTORY}/hold`
const LOCK_FILE = `${WORK_DIRECTORY}.lock`
/** Exists during the switch of an undo, and after a command that was killed there. */
const UNDOING_FILE = `${WORK_DIRECTORY}.undoing`
/** Long enough for the last step of a killed command to end. */
const SETTLE_MS = 1_000
const RUNTIME_UNITS = '/run/systemd/system'
/** Marks the drop-ins of a takeover. It sorts last, so that they override others. */
export const DROP_IN = 'zz-raftcached-takeover.conf'

export function say(text: string): void {
  process.stdout.write(`${printableMessage(text)}\n`)
}

export function sayLines(text: string): void {
  for (const line of text.split('\n')) say(line)
}

/** @param otherwise What to do without systemd. */
export function assertManagesServices(otherwise: string): void {
  if (!existsSync(RUNTIME_UNITS)) throw new Error(`this machine does not run systemd: ${otherwise}`)
  if (!isRoot()) throw new Error('only root can change services: run the command with sudo')
}

export class Takeover {
  /** Whether the previous command was an undo that was killed. */
  readonly wasUndoing = existsSync(UNDOING_FILE)
  readonly #controller = new AbortController()
  readonly #cleanups: (() => unknown)[] = []
  readonly #isConfirmed: boolean

  private constructor(isConfirmed: boolean) {
    this.#isConfirmed = isConfirmed
  }

  /** A signal never ends the process: it aborts the work if the switch has not begun. */
  static async run(
    isConfirmed: boolean,
    work: (takeover: Takeover) => Promise<void>,
  ): Promise<void> {
    const lock = await io.disk.lock(LOCK_FILE)
    if (!lock)
      throw new Error('another takeover, invite, join or leave is running: wait for it to end')
    const takeover = new Takeover(isConfirmed)
    const signals = onStopSignal(() => takeover.#controller.abort())
    // A suspended command could hang memcached, or leave the port closed.
    process.on('SIGTSTP', () => say('The command cannot be suspended. Ctrl-C cancels it.'))
    process.once('exit', terminateIfHungUp)
    const removeTemporaries = () => takeover.#removeTemporaries()
    try {
      // A killed command leaves its units and files.
      if (existsSync(WORK_DIRECTORY)) {
        await sleep(io.timers, SETTLE_MS)
        await removeTemporaries()
      }
      mkdirSync(WORK_DIRECTORY, { recursive: true })
      chmodSync(WORK_DIRECTORY, 0o755)
      await work(takeover)
    } finally {
      for (const cleanup of [...takeover.#cleanups, removeTemporaries]) {
        try {
          await cleanup()
        } catch (error) {
          printWarning(`the cleanup is incomplete: ${explain(error)}`)
        }
      }
      signals.cancel()
      await lock.release()
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** While this is set, memcached stays held even after the command, because it would start empty. */
  get isUndoing(): boolean {
    return existsSync(UNDOING_FILE)
  }

  set isUndoing(isUndoing: boolean) {
    if (isUndoing) writeFileSync(UNDOING_FILE, '')
    else rmSync(UNDOING_FILE, { force: true })
  }

  assertNotInterrupted(): void {
    if (this.signal.aborted) throw new Error('interrupted')
  }

  /** Cleanups run in the reverse order of their registration. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.unshift(cleanup)
  }

  /** @throws Error unless the operator agrees. */
  async confirm(question: string): Promise<void> {
    if (this.#isConfirmed) return
    if (!process.stdin.isTTY) throw new Error('there is no terminal to ask: add --yes to proceed')
    const prompt = createInterface({ input: process.stdin, output: process.stdout })
    const answer = await new Promise<string>((resolve) => {
      prompt.once('close', () => resolve(''))
      prompt
        .question(`${question} [y/N] `, { signal: this.signal })
        .then(resolve, () => resolve(''))
    })
    prompt.close()
    if (!/^y(es)?$/i.test(answer.trim())) throw new Error('not confirmed')
  }

  /** Creates a directory that only root can read. */
  makeDirectory(): string {
    return mkdtempSync(`${WORK_DIRECTORY}/private-`)
  }

  /** Writes a unit file, which lasts until the command ends. It takes effect at the next reload. */
  addUnit(name: string, text: string): void {
    const path = `${RUNTIME_UNITS}/${name}`
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
    chmodSync(path, 0o644)
  }

  /** Overrides settings of a service, likewise. `holdMemcached` needs an override of memcached. */
  override(service: string, ...settings: string[]): void {
    const condition = service === MEMCACHED ? ['[Unit]', `ConditionPathExists=!${HOLD_FILE}`] : []
    this.addUnit(`${service}.d/${DROP_IN}`, [...condition, '[Service]', ...settings, ''].join('\n'))
  }

  /** Keeps other units from starting memcached in the middle of a switch. */
  holdMemcached(isHeld: boolean): void {
    if (isHeld) writeFileSync(HOLD_FILE, '')
    else rmSync(HOLD_FILE, { force: true })
  }

  removeOverride(service: string): void {
    rmSync(overridePath(service), { force: true })
  }

  /** The units go first: without its configuration file, memcached would run as root on all addresses. */
  async #removeTemporaries(): Promise<void> {
    await stopTemporary(STAGED)
    await stopTemporary(STAGED_MEMCACHED)
    rmSync(`${RUNTIME_UNITS}/${STAGED}`, { force: true })
    this.removeOverride(SERVICE)
    const mayStartEmpty = this.isUndoing && !(await isTakenOver())
    if (mayStartEmpty && (await isActive(MEMCACHED))) this.isUndoing = false
    const staysHeld = mayStartEmpty && this.isUndoing
    this.holdMemcached(staysHeld)
    if (staysHeld) this.override(MEMCACHED)
    else this.removeOverride(MEMCACHED)
    await reload()
    // The memory stays mapped until memcached exits.
    if (existsSync(MEMORY_DIRECTORY))
      await runProgram('umount', '--lazy', MEMORY_DIRECTORY).catch(() => {})
    rmSync(staysHeld ? MEMORY_DIRECTORY : WORK_DIRECTORY, { recursive: true, force: true })
  }
}

function overridePath(service: string): string {
  return `${RUNTIME_UNITS}/${service}.d/${DROP_IN}`
}
