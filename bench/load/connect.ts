/** Connects to the system under test, with TLS if the endpoint has a CA. */
import net from 'node:net'
import tls from 'node:tls'
import type { Endpoint } from './job.ts'

export function connectTo(
  { host, port, ca }: Endpoint,
  onOpen: () => void,
  onread?: net.OnReadOpts,
): net.Socket {
  const options = { host, port, ...(onread && { onread }) }
  const socket = ca ? tls.connect({ ...options, ca }, onOpen) : net.connect(options, onOpen)
  return socket.setNoDelay()
}
