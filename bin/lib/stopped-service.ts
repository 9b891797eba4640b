/** Tells the user of a command why the server of raftcached-serve.service does not answer. */
import { existsSync } from 'node:fs'
import { SERVICE_DIRECTORY } from '../../src/admin/single-server.ts'
import { StoppedServerError } from '../../src/client/balancer-client.ts'
import {
  type Address,
  addressText,
  type Disk,
  type Io,
  type StreamHandler,
} from '../../src/io/io.ts'

const UNIT = 'raftcached-serve.service'
/** Exists while the service is enabled. */
const UNIT_LINK = `/etc/systemd/system/multi-user.target.wants/${UNIT}`

/** @returns null if this machine does not use the service. */
export async function whyServiceStopped(
  disk: Disk,
  directory = SERVICE_DIRECTORY,
  isEnabled = existsSync(UNIT_LINK),
): Promise<string | null> {
  if (!existsSync(directory)) return null
  const { REMOVED_MARKER, whySuperseded } = await import('../../src/server/token/directory.ts')
  if (existsSync(`${directory}/${REMOVED_MARKER}`)) {
    return 'this machine is no longer in its cluster: to add it again, run sudo raftcached join TOKEN; raftcached invite on a member prints the token'
  }
  if (!isEnabled) return null
  // Only root can read the directory. Other users are referred to the journal.
  const superseded = await whySuperseded(disk, directory).catch(() => null)
  return superseded
    ? `${UNIT} has stopped: ${superseded}`
    : `${UNIT} is not running: see why with sudo journalctl --unit ${UNIT}, and start it with sudo systemctl start ${UNIT}`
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
