/** Our server refuses writes by itself, for no longer than this command's connection lasts. */
import { explain } from '../../admin/explain.ts'
import { sleep } from '../../io/io.ts'
import { dialAddress, type ListenPoint } from '../../io/listen-points.ts'
import { PAUSE_WRITES } from '../../protocol/memcached/requests.ts'
import { MemcachedLink } from '../../transfer/memcached/link.ts'
import { shownReply } from '../../transfer/memcached/requests.ts'
import type { ProcedureRun } from '../run.ts'
import { type ClientHold, STOP_MS } from './hold.ts'

const POLL_MS = 2

export function holdOfServer(run: ProcedureRun, listener: ListenPoint): ClientHold {
  const { clock, timers } = run.io
  const { servers } = run.accessAt(listener)
  let link: MemcachedLink | undefined
  const pause = async (forMs: number): Promise<string> => {
    link ??= run.using(await MemcachedLink.open(servers, dialAddress(listener), 'server'))
    link.send([`${PAUSE_WRITES} ${forMs}\r\n`])
    const reply = await link.line()
    if (/^(OK|BUSY)/.test(reply)) return reply
    throw new Error(`${link.name} does not pause its writes (${shownReply(reply)})`)
  }
  const release = async (): Promise<void> => {
    link?.close()
    link = undefined
  }
  return {
    whyImpossible: () =>
      pause(0)
        .then(() => null, explain)
        .finally(release),
    async begin(forMs) {
      const endMs = clock.monotonicMs() + forMs
      for (let leftMs = forMs; leftMs > 0; leftMs = Math.ceil(endMs - clock.monotonicMs())) {
        if ((await pause(leftMs)) === 'OK') return null
        await sleep(timers, POLL_MS)
      }
      return 'the server takes too long to finish its writes'
    },
    extend: () => pause(STOP_MS).then(() => true),
    release,
  }
}
