/**
 * Rejects calls that would do more than the caller may have meant if an argument were ignored.
 * Plain JavaScript has no compiler to catch them. Pure.
 *
 * Other unknown options are accepted, because programs share one object between calls.
 */
import { StoreError } from './errors.ts'

/** Names that this and other libraries use for options that make a write conditional. */
const CONDITION_NAME =
  /^(cas(_?(unique|token|id|value))?$|unique$|etag$|if|only_?if|unless|[nx]x$|condition$|dry_?run$)/i
const CALL_OPTIONS = ['timeoutMs', 'signal', 'read']

/**
 * @param options The argument in the position of the options.
 * @param surplus The arguments after the options.
 * @param casUnique The CAS unique that the call compares, if any.
 * @throws StoreError `invalid` if the write would ignore something that may be a condition.
 */
export function checkWrite(
  verb: string,
  options: unknown,
  surplus: readonly unknown[],
  casUnique?: bigint,
): void {
  checkPositions(verb, options, surplus)
  for (const [name, value] of givenIn(options)) {
    const isCompared = casUnique !== undefined && value === casUnique
    if (isCompared || value === false || !CONDITION_NAME.test(name)) continue
    const advice = 'use add, replace, cas or delete(key, { casUnique }) for a conditional write'
    throw invalid(verb, `there is no option ${name}: ${advice}`)
  }
}

/**
 * Checks a call that covers all keys by default, where any unknown option may be a restriction.
 * @param own The call's options besides those of every call.
 * @throws StoreError `invalid`
 */
export function checkAllKeys(
  verb: string,
  options: unknown,
  surplus: readonly unknown[],
  own: readonly string[],
): void {
  checkPositions(verb, options, surplus)
  for (const [name] of givenIn(options)) {
    if (own.includes(name) || CALL_OPTIONS.includes(name)) continue
    throw invalid(verb, `there is no option ${name}: use ${own.join(', ')}, timeoutMs or signal`)
  }
}

function checkPositions(verb: string, options: unknown, surplus: readonly unknown[]): void {
  if (!isOmitted(options) && Object.prototype.toString.call(options) !== '[object Object]') {
    const example = verb === 'delete' ? '{ casUnique }' : '{ timeoutMs }'
    throw invalid(verb, `the options are not an object: give them by name, as in ${example}`)
  }
  if (!surplus.every(isOmitted)) {
    throw invalid(verb, 'there are too many arguments: give all options in one object')
  }
}

/** Neither the `false` of `flag && options` nor a callback, as other libraries take, is a condition. */
function isOmitted(argument: unknown): boolean {
  if (typeof argument === 'function') return true
  return argument === undefined || argument === null || argument === false
}

function givenIn(options: unknown): [string, unknown][] {
  return Object.entries(options ?? {}).filter(([, value]) => value !== undefined)
}

function invalid(verb: string, why: string): StoreError {
  return new StoreError('invalid', `${verb}: ${why}`)
}
