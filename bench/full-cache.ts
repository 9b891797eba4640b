/** Guards the figures of full caches. In cache mode, a restart that closes the port empties the cache. */
import type { Endpoint } from './load/job.ts'
import { ask } from './systems/programs.ts'

/** `bytes` omits some overhead, which is large in a small memcached. */
const USED_SHARE_MIN = 0.5

export async function assertFull(endpoint: Endpoint): Promise<void> {
  const reply = await ask(endpoint, 'stats\r\n', /END\r\n$/)
  const stat = (name: string): number => Number(new RegExp(`STAT ${name} (\\d+)`).exec(reply)?.[1])
  const [bytes, limitBytes] = [stat('bytes'), stat('limit_maxbytes')]
  if (bytes >= USED_SHARE_MIN * limitBytes) return
  throw new Error(
    `the cache at port ${endpoint.port} holds only ${bytes} of ${limitBytes} bytes: fill it before the measurement`,
  )
}
