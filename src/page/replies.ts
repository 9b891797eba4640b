/** What the reply to a request means. Pure. */
import type { Access } from './snapshot.ts'
import type { Bytes } from './values.ts'

export interface Reply {
  /** 0 where none came. */
  readonly status: number
  readonly headers: Headers
  readonly body: Bytes
}

export const NO_REPLY: Reply = { status: 0, headers: new Headers(), body: new Uint8Array() }

/** For a request that was not sent, as a server would have refused it. */
export const NO_SERVER: Reply = {
  ...NO_REPLY,
  status: 503,
  body: new Uint8Array(
    new TextEncoder().encode('{"error":"busy","message":"no server answers this browser"}'),
  ),
}

export function jsonOf<T>({ body }: Reply): T | null {
  try {
    return JSON.parse(new TextDecoder().decode(body))
  } catch {
    return null
  }
}

export function messageOf(reply: Reply): string {
  if (reply.status === 0) return 'no reply came'
  return jsonOf<{ message?: string }>(reply)?.message ?? `the reply has status ${reply.status}`
}

/** Only a refusal says that nothing has happened: an error of a proxy does not. */
export function outcomeOf(reply: Reply): 'done' | 'never' | 'unknown' {
  if (reply.status >= 200 && reply.status < 300) return 'done'
  if (reply.status >= 400 && reply.status < 500) return 'never'
  const { error = '' } = jsonOf<{ error?: string }>(reply) ?? {}
  return ['busy', 'noRoom', 'notStored'].includes(error) ? 'never' : 'unknown'
}

/** Why keys can't be changed; null if they can. */
export function whyOnlyReading({ right }: Access): string | null {
  if (right === 'noUsers') return 'For reading only: the servers have no users (--auth-file).'
  if (right === 'unknown') return 'Changes need a server that answers.'
  if (right === 'login') return 'Changes need a login.'
  return right === 'read' ? 'For reading only: this user may not write.' : null
}
