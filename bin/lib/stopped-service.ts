/** Tells the user of a command why the server of raftcached-serve.service does not answer. */
import { existsSync } from 'node:fs'
import { StoppedServerError } from '../../src/client/balancer-client.ts'
import {
  type Address,
  addressText,
  type Disk,
  type Io,
  type StreamHandler,
} from '../../src/io/io.ts'
import { runProgram } from '../../src/io/run-program.ts'
import { SERVICE_DIRECTORY } from '../../src/options/service-paths.ts'
import { describeUnfinished, readJournal } from '../../src/procedures/journal.ts'
import { SERVICE } from '../../src/procedures/names.ts'

/** Exists while the service is enabled. */
const UNIT_LINK = `/etc/systemd/system/multi-user.target.wants/${SERVICE}`

/** @returns null if this machine does not use the service. */
export async function whyServiceStopped(
  disk: Disk,
  directory = SERVICE_DIRECTORY,
  isEnabled = existsSync(UNIT_LINK),
): Promise<string | null> {
  const unfinished = await whatIsUnfinished(disk)
  if (unfinished) return `the server does not answer, and ${unfinished}`
  if (!existsSync(directory)) return null
  const { marksIn, NO_MARKS } = await import('../../src/server/log/directory-marks.ts')
  const { describeStoppedService } = await import('../../src/procedures/stopped.ts')
  // Only root can read the directory. Other users are referred to the journal.
  const marks = await marksIn(disk, directory).catch(() => NO_MARKS)
  const failure = isEnabled ? await lastFailure().catch(() => null) : null
  return describeStoppedService(isEnabled, marks, failure)
}

/** The last error in the journal of the service. @throws Error unless the service has failed. */
async function lastFailure(): Promise<string | null> {
  await runProgram('systemctl', 'is-failed', SERVICE)
  const id = await runProgram('systemctl', 'show', '--value', '--property=InvocationID', SERVICE)
  const flags = ['--quiet', '--priority=err', '--lines=1', '--output=cat']
  const line = await runProgram('journalctl', ...flags, `_SYSTEMD_INVOCATION_ID=${id}`)
  return line.replace(/^raftcached serve: /, '') || null
}

/** @returns null unless a takeover, an undo, an invite, a join or a leave is unfinished on this machine. */
export async function whatIsUnfinished(disk: Disk): Promise<string | null> {
  const journal = await readJournal(disk).catch(() => null)
  return journal && describeUnfinished(journal)
}

/**
 * Replaces the error of a refused connection to one of `addresses`, if `why` knows a reason.
 * The command itself goes on, since it may retry until the server is back.
 */
export function explainingRefusals(
  io: Io,
  addresses: readonly Address[],
  why: () => Promise<string | null>,
): Io {
  const { network } = io
  const explained = new Set(addresses.map(addressText))
  const connect: Io['network']['connect'] = (remote, handler, ...rest) => {
    if (!explained.has(addressText(remote))) return network.connect(remote, handler, ...rest)
    const onClose = (error: NodeJS.ErrnoException | null): void => {
      if (error?.code !== 'ECONNREFUSED') handler.onClose(error)
      else void why().then((text) => handler.onClose(text ? new StoppedServerError(text) : error))
    }
    const explaining: StreamHandler = {
      onOpen: () => handler.onOpen?.(),
      onData: (chunk) => handler.onData(chunk),
      onEnd: () => handler.onEnd(),
      onDrain: () => handler.onDrain?.(),
      onClose,
    }
    return network.connect(remote, explaining, ...rest)
  }
  return { ...io, network: { ...network, connect } }
}
