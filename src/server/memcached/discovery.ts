/** Answers `config get cluster`, at a server and at a proxy. */
import { type Discovered, discoveryReply } from '../../protocol/memcached/discovery.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import { encoderOf } from './reply-encoders.ts'
import type { ReplyQueue } from './reply-queue.ts'
import { Slot } from './slots.ts'

const NO_ADDRESS =
  'no IP address is known: connect over TCP, and check that the advertised host names resolve'

/** @param lookup Resolves to the nodes, or to the reason why they are not known. */
export function answerDiscovery(
  request: Extract<Request, { readonly kind: 'discovery' }>,
  replies: ReplyQueue,
  lookup: Promise<Discovered | string>,
): void {
  const slot = replies.push(new Slot(0))
  const failure = (message: string) =>
    encoderOf(request).failure(request, { code: 'notRead', message })
  void lookup.then((found) => {
    if (typeof found === 'string') replies.fill(slot, failure(found))
    else if (found.nodes.length === 0) replies.fill(slot, failure(NO_ADDRESS))
    else replies.fill(slot, discoveryReply(found.version, found.nodes, request.packet))
  })
}
