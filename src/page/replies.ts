/** Interprets HTTP replies. Pure. */
import type { PagePermissions } from './snapshot.ts'
import type { Bytes } from './values.ts'

export interface HttpReply {
  /** 0 if no reply was received. */
  readonly status: number
  readonly headers: Headers
  readonly body: Bytes
}

export const NO_REPLY: HttpReply = { status: 0, headers: new Headers(), body: new Uint8Array() }

/** Stands in for a request that was never sent, in the form of a server's rejection. */
export const NO_SERVER: HttpReply = {
  ...NO_REPLY,
  status: 503,
  body: new Uint8Array(
    new TextEncoder().encode('{"error":"busy","message":"no server answers this browser"}'),
  ),
}

/** The same if the servers that answer refuse the login. */
export const NO_LOGIN: HttpReply = { ...NO_REPLY, status: 401 }

export function jsonOf<T>({ body }: HttpReply): T | null {
  try {
    return JSON.parse(new TextDecoder().decode(body))
  } catch {
    return null
  }
}

export function messageOf(reply: HttpReply): string {
  if (reply.status === 0) return 'no reply was received'
  // The page sends requests only after a poll was accepted.
  if (reply.status === 401) return 'your login has ended: copy any unsaved text, and log in again'
  return jsonOf<{ message?: string }>(reply)?.message ?? `the reply has status ${reply.status}`
}

/** Only a rejection proves that a request had no effect; a proxy error does not. */
export function effectOf(reply: HttpReply): 'done' | 'never' | 'unknown' {
  if (reply.status >= 200 && reply.status < 300) return 'done'
  if (reply.status >= 400 && reply.status < 500) return 'never'
  const { error = '' } = jsonOf<{ error?: string }>(reply) ?? {}
  return ['busy', 'noRoom', 'notStored'].includes(error) ? 'never' : 'unknown'
}

/** Why keys can't be changed; null if they can. */
export function whyOnlyReading({ right }: PagePermissions): string | null {
  if (right === 'noUsers') return 'View only. The section Keys says how to allow editing.'
  if (right === 'unknown') return 'Changes need a server that answers.'
  if (right === 'login') return 'Changes need a login.'
  return right === 'read' ? 'View only: this user may not write.' : null
}
