/** Answers requests about the server and its cluster, none of which has to wait for anything. */
import type { Request } from '../../protocol/requests.ts'
import type { ClientStore } from './client-store.ts'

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

export function answerAtOnce(
  request: Extract<Request, { readonly kind: Kind }>,
  store: ClientStore,
): string {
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
