/** Sends requests on a new connection, and reports their replies as soon as the last has arrived. */
import type { Io } from '../../../../src/io/io.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'

/** In order. Each delay counts from the beginning of the call. */
export type TimedParts = readonly (readonly [delayMs: number, requests: string])[]

const LAST_REPLY = 'MN\r\n'

export function timedCall(
  { network, timers }: Io,
  to: Host,
  parts: TimedParts,
  onReplies: (replies: string) => void,
): void {
  let replies = ''
  const stream = network.connect(
    { host: to.name, port: CLIENT_PORT },
    {
      onData: (chunk) => {
        replies += chunk.toString('latin1')
        if (replies.endsWith(LAST_REPLY)) stream.destroy()
      },
      onEnd: () => stream.destroy(),
      onClose: () => onReplies(replies.replace(LAST_REPLY, '')),
    },
  )
  for (const [at, [delayMs, requests]] of parts.entries()) {
    const send = () => stream.write(at === parts.length - 1 ? `${requests}mn\r\n` : requests)
    if (delayMs === 0) send()
    else timers.after(delayMs, send)
  }
}
