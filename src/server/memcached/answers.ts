/** Answers administrative commands, and records them in the audit trail. */
import { type AdminRequest, isCompleted } from '../service/admin-commands.ts'
import { type Actor, isPolled } from '../service/audit.ts'
import type { ClientServices } from '../service/client-services.ts'
import { auditedAction } from './actions.ts'
import type { ReplyQueue } from './reply-queue.ts'
import { Slot } from './slots.ts'

/**
 * A leader may have been deposed without knowing it, and its successor may have changed the cluster
 * again. So a change is reported as complete only after a quorum has confirmed the leader's term.
 */
export function answerAdminCommand(
  request: AdminRequest,
  { admin, audit }: ClientServices,
  replies: ReplyQueue,
  actor: Actor,
): void {
  const action = auditedAction(request)
  const audited = (reply: string): string => {
    if (action !== null) audit.record(actor, action, reply || 'OK')
    return reply
  }
  const reply = admin.run(request)
  if (!isCompleted(reply)) return replies.add(audited(reply))
  // These changes may take effect with this very request, and the server may die before it replies.
  if (action !== null && isPolled(action)) audited('waiting for a quorum to confirm the change')
  const slot = replies.push(new Slot(0))
  admin.confirmTerm((why) =>
    replies.fill(slot, audited(why === null ? reply : `waiting ${why}\r\nend\r\n`)),
  )
}
