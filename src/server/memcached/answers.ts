/** Answers requests about the server and its cluster. */
import type { Request } from '../../protocol/memcached/requests.ts'
import type { ClientStore } from '../service/client-store.ts'
import type { ReplyQueue } from './reply-queue.ts'
import { Slot } from './slots.ts'

type Kind =
  | 'verbosity'
  | 'memoryLimit'
  | 'cluster'
  | 'remove'
  | 'handOver'
  | 'itemSizeMax'
  | 'readMode'
  | 'division'
  | 'moveServer'

type About = Extract<Request, { readonly kind: Kind }>

/** What a leader says of a change of the cluster that has been made. */
const IS_MADE = /^(done|removed) /

/**
 * A leader may have been deposed without knowing, and the next one may have changed the cluster again.
 * So it reports a change as made only after a majority has confirmed its term.
 */
export function answerAbout(request: About, store: ClientStore, replies: ReplyQueue): void {
  const reply = answerAtOnce(request, store)
  if (!IS_MADE.test(reply)) return replies.add(reply)
  const slot = replies.push(new Slot(0))
  store.confirmTerm((why) => replies.fill(slot, why === null ? reply : `waiting ${why}\r\nend\r\n`))
}

function answerAtOnce(request: About, store: ClientStore): string {
  switch (request.kind) {
    case 'verbosity':
      store.setVerbosity(request.level)
      return request.noreply ? '' : 'OK\r\n'
    case 'memoryLimit':
      store.setMemoryLimit(request.limitBytes)
      return request.noreply ? '' : 'OK\r\n'
    case 'cluster':
      return store.answer(request.question)
    case 'remove':
      return store.remove(request.server, request.isInsisted)
    case 'handOver':
      return store.handOver(request.server)
    case 'itemSizeMax':
      return store.changeItemSizeMax(request.bytes)
    case 'readMode':
      return store.changeReadMode(request.mode)
    case 'moveServer':
      return store.moveServer(request.server, request.shard)
    case 'division':
      return store.changeShardCount(request.wanted)
  }
}
