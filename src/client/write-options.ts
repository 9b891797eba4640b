/** Normalizes the forms in which an expiry may be given. Pure. */
import type { WriteOptions } from './api.ts'
import { StoreError } from './errors.ts'

/** 1973 in Unix milliseconds. A smaller number is a duration or Unix seconds, or is not a time. */
const PLAUSIBLE_MS_MIN = 1e11

/**
 * @returns the options, with a number or `ttl` as `expiresInS`.
 * @throws StoreError `invalid` if they have an expiry in another form.
 */
export function writeOptionsOf(
  verb: string,
  given: WriteOptions | number | undefined,
): WriteOptions | undefined {
  if (given === undefined) return undefined
  if (typeof given === 'number') return { expiresInS: given }
  const refuse = (what: string): never => {
    const advice = 'give the expiry once, as { expiresInS: seconds } or { expiresAt: date }'
    throw new StoreError('invalid', `${verb}: ${what}: ${advice}`)
  }
  if (typeof given === 'string' || typeof given === 'bigint' || isDate(given)) {
    refuse('the options are neither an object of options nor a number')
  }
  const { ttl, expiresInS, expiresAt } = given
  const hasExpiry = expiresInS !== undefined || expiresAt !== undefined
  if (ttl !== undefined && ttl !== null) {
    if (!hasExpiry) return { ...given, expiresInS: ttl }
    if (ttl !== expiresInS) refuse('ttl conflicts with another expiry')
  }
  // Read as a time in 1970, it would delete the item.
  const isMistaken = !isDate(expiresAt) && Number(expiresAt) < PLAUSIBLE_MS_MIN
  if (isMistaken) refuse('expiresAt is not a Date')
  return given
}

/** Unlike `instanceof`, this recognizes a Date from another realm, such as a test sandbox. */
function isDate(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Date]'
}
