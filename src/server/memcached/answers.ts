/** Answers requests about the server and its cluster. */
import type { Request } from '../../protocol/memcached/requests.ts'
import { type Actor, isPolled } from '../service/audit.ts'
import type { ClientStore } from '../service/client-store.ts'
import { auditedAction } from './actions.ts'
import type { ReplyQueue } from './reply-queue.ts'
import { Slot } from './slots.ts'

type Kind =
  | 'verbosity'
  | 'memoryLimit'
  | 'remove'
  | 'transferLeadership'
  | 'setting'
  | 'eviction'
  | 'recordBackup'
  | 'reshard'
  | 'moveServer'

type AdminRequest = Extract<Request, { readonly kind: Kind }>

/** Matches the reply to a completed cluster change. */
const COMPLETED = /^(done|removed) /

/**
 * A leader may have been deposed without knowing it, and its successor may have changed the cluster
 * again. So a change is reported as complete only after a quorum has confirmed the leader's term.
 */
export function answerAbout(
  request: AdminRequest,
  store: ClientStore,
  replies: ReplyQueue,
  actor: Actor,
): void {
  const action = auditedAction(request)
  const audited = (reply: string): string => {
    if (action !== null) store.audit.record(actor, action, reply || 'OK')
    return reply
  }
  const reply = answerAtOnce(request, store)
  if (!COMPLETED.test(reply)) return replies.add(audited(reply))
  // These changes may take effect with this very request, and the server may die before it replies.
  if (action !== null && isPolled(action)) audited('waiting for a quorum to confirm the change')
  const slot = replies.push(new Slot(0))
  store.confirmTerm((why) =>
    replies.fill(slot, audited(why === null ? reply : `waiting ${why}\r\nend\r\n`)),
  )
}

function answerAtOnce(request: AdminRequest, store: ClientStore): string {
  switch (request.kind) {
    case 'verbosity':
      store.setVerbosity(request.level)
      return request.noreply ? '' : 'OK\r\n'
    case 'memoryLimit':
      store.setMemoryLimit(request.limitBytes)
      return request.noreply ? '' : 'OK\r\n'
    case 'remove':
      return store.remove(request.server, request.isForced)
    case 'transferLeadership':
      return store.transferLeadership(request.server)
    case 'setting':
      return store.changeSetting(request.name, request.word)
    case 'eviction':
      return store.changeEviction(request.words)
    case 'recordBackup':
      return store.recordBackup(request.words)
    case 'moveServer':
      return store.moveServer(request.server, request.shard)
    case 'reshard':
      return store.changeShardCount(request.wanted, request.plan)
  }
}
