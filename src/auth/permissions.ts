/** What a user may do. Pure. Names and keys are latin1 text, one character for each byte. */
import { createHash } from 'node:crypto'

/** Each includes those before it. */
export const RIGHTS = ['read', 'write', 'admin'] as const
export type Right = (typeof RIGHTS)[number]

export interface User {
  readonly name: string
  readonly right: Right
  /** With which all keys begin that this user may use; empty for all keys. */
  readonly prefix: string
}

/** @returns why the user may not do what needs this right; null if it may. */
export function whyNotAllowed({ name, right }: User, needed: Right): string | null {
  if (RIGHTS.indexOf(right) >= RIGHTS.indexOf(needed)) return null
  return `this requires the role ${needed}, but user ${name} has the role ${right}`
}

/** @returns why the user may not use this key; null if it may. */
export function whyNotOwn({ name, prefix }: User, key: string): string | null {
  return key.startsWith(prefix) ? null : `user ${name} may only use keys with prefix ${prefix}`
}

/** A number above 0 that stands for the user in the log, the same on all servers. */
export function ownerOf({ name }: User): number {
  return 1 + createHash('sha256').update(name, 'latin1').digest().readUIntBE(0, 6)
}
