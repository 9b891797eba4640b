/** Sends one request on a new connection, and reports what was received by the timeout. */
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'
import type { World } from '../environment/world.ts'

const TIMEOUT_MS = 3_000

export function ask(
  world: World,
  { network }: ReturnType<Host['boot']>,
  to: Host,
  request: string,
  onReply: (reply: string) => void,
  timeoutMs = TIMEOUT_MS,
): void {
  let reply = ''
  const stream = network.connect(
    { host: to.name, port: CLIENT_PORT },
    {
      onData: (chunk) => {
        reply += chunk.toString('latin1')
      },
      onEnd: () => {},
      onClose: () => {},
    },
  )
  stream.write(request)
  world.after(timeoutMs, () => {
    stream.destroy()
    onReply(reply)
  })
}
