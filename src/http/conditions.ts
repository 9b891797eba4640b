/** Evaluates `If-Match` and `If-None-Match` (RFC 9110, 13.1.1 and 13.1.2). Pure. */
import { canonicalUint64 } from '../protocol/numbers.ts'

/** `*`, or entity tags as they were sent: with their quotes, and with `W/` if they are weak. */
type Tags = '*' | readonly string[]

/** null stands for a header that the request does not have. */
export interface Preconditions {
  readonly match: Tags | null
  readonly noneMatch: Tags | null
}

/** A condition that a single command can check. */
export type Precondition =
  { readonly kind: 'none' | 'exists' | 'absent' } | { readonly unique: string }

const TAG = /(?:W\/)?"[^"]*"/g

/** @returns an empty list, which matches nothing, if the header is malformed. */
export function parseTags(header: string | undefined): Tags | null {
  if (header === undefined) return null
  if (header.trim() === '*') return '*'
  return /^[ \t,]*$/.test(header.replace(TAG, '')) ? (header.match(TAG) ?? []) : []
}

/**
 * @param tag The key's current entity tag; null if the key does not exist.
 * @returns the first precondition that is false, or null if both hold.
 */
export function failedPrecondition(
  { match, noneMatch }: Preconditions,
  tag: string | null,
): keyof Preconditions | null {
  if (tag === null) return match === null ? null : 'match'
  if (match !== null && match !== '*' && !match.includes(tag)) return 'match'
  const isKnown = noneMatch === '*' || noneMatch?.some((each) => each.replace(/^W\//, '') === tag)
  return isKnown ? 'noneMatch' : null
}

/**
 * @param canCreate Whether the write stores a key that does not exist.
 * @returns null if no single command can check the preconditions, so the key must be read first.
 */
export function commandCondition(
  { match, noneMatch }: Preconditions,
  canCreate: boolean,
): Precondition | null {
  if (noneMatch !== null) {
    return noneMatch === '*' && match === null && canCreate ? { kind: 'absent' } : null
  }
  if (match === null) return { kind: 'none' }
  if (match === '*') return { kind: 'exists' }
  const unique = match.length === 1 ? /^"(\d+)"$/.exec(match[0] ?? '')?.[1] : undefined
  return unique !== undefined && canonicalUint64(unique) === unique ? { unique } : null
}
