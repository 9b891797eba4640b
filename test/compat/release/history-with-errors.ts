/** The clients' history during an upgrade, in which no request may be refused. */
import { History, type Recorded } from '../../stress/torture/history.ts'
import type { Reply } from '../../support/text-client.ts'

/** Counts what clients heard in place of an answer, whatever numbers it names. */
export class HistoryWithErrors extends History {
  errors: Record<string, number> = {}

  get refusals(): string[] {
    return Object.keys(this.errors).filter((error) => error.startsWith('SERVER_ERROR'))
  }

  override end(entries: readonly Recorded[], reply: Reply | null, why = 'connection lost'): void {
    super.end(entries, reply, why)
    if (reply && !reply.line.startsWith('SERVER_ERROR')) return
    const error = (reply?.line ?? why).replace(/\d+/g, 'N')
    this.errors[error] = (this.errors[error] ?? 0) + 1
  }
}
