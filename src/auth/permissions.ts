/** User permissions. Pure. Names and keys are latin1 strings, one character per byte. */
import { createHash } from 'node:crypto'
import { ONLY_OWN_KEYS } from '../protocol/memcached/replies.ts'

/** Each role includes the permissions of the roles before it. */
export const ROLES = ['read', 'write', 'admin'] as const
export type UserRole = (typeof ROLES)[number]

export interface User {
  readonly name: string
  readonly right: UserRole
  /** The user may only use keys with this prefix; empty allows all keys. */
  readonly prefix: string
}

/** @returns why the user's role is insufficient; null if it is sufficient. */
export function whyNotAllowed({ name, right }: User, needed: UserRole): string | null {
  if (ROLES.indexOf(right) >= ROLES.indexOf(needed)) return null
  return `this requires the role ${needed}, but user ${name} has the role ${right}`
}

/** @returns why the user may not use this key; null if access is allowed. */
export function whyNotOwn({ name, prefix }: User, key: string): string | null {
  return key.startsWith(prefix) ? null : `user ${name} ${ONLY_OWN_KEYS} ${prefix}`
}

/** A positive number that identifies the user in the log, the same on all servers. */
export function ownerOf(name: string): number {
  return 1 + createHash('sha256').update(name, 'latin1').digest().readUIntBE(0, 6)
}
