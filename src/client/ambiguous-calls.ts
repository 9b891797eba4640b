/**
 * Rejects calls that would do more than the caller may have meant if an argument were ignored.
 * Plain JavaScript has no compiler to catch them. Pure.
 *
 * Other unknown options are accepted, because programs share one object between calls.
 */
import type { CallOptions } from './api.ts'
import { StoreError } from './errors.ts'

/** Names that this and other libraries use for options that make a write conditional. */
const CONDITION_NAME =
  /^(cas(_?(unique|token|id|value))?$|unique$|etag$|if|only_?if|unless|[nx]x$|condition$|dry_?run$)/i
/** Those among them that other libraries give to a field of an item. */
const ITEM_FIELD_NAME = /^(cas(_?(token|id|value))?|unique|etag|if_?match)$/i
/** Names for the version or value that a write expects to find. */
const COMPARISON_NAME =
  /^(version|rev(ision)?|generation|token|match|where|when|compare.*|expect(ed)?(_?(value|version|rev.*|cas.*|etag|token))?|prev(ious)?(_?(value|index|version))?|old_?value)$/i
/** Names of options that forbid overwriting if they are false, or if they are true. */
const OVERWRITE_NAME = /^((allow_?)?(overwrite|override|replace)|clobber|(prev_?)?exists?)$/i
const NO_OVERWRITE_NAME =
  /^(no_?(overwrite|clobber)|exclusive|(create|add)_?only|(must_?)?not_?exists?)$/i
/** Names of options that select keys. */
const SELECTION_NAME = /prefix|pattern|match|namespace|^(keys?|tags?|filter|scope|only|where)$/i
/** Names of options that limit a wait. */
const WAIT_NAME =
  /^(max|no|non|lock|acquire)?_?(wait(_?(for|time|timeout))?|time_?out|deadline|block(ing)?(_?timeout)?)_?(ms|millis|s|secs?|seconds)?$|^(max_?)?(tries|attempts|retry|retries|retry_?count)$|^(try(_?(once|lock))?|if_?available|fail_?fast)$/i
/** Those among them that forbid waiting if they are true. */
const NO_WAIT_NAME = /^(no|try|if|fail)/i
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
    throw noSuchCondition(verb, name)
  }
  const isDestructive = verb === 'set' || verb === 'replace' || verb === 'delete'
  if (!isDestructive || casUnique !== undefined || !options) return
  for (const [name, value] of Object.entries(options)) {
    if (isLikelyCondition(verb, name, value)) throw noSuchCondition(verb, name)
  }
}

/** These names may be a program's own, so they are refused only where a value would be lost. */
function isLikelyCondition(verb: string, name: string, value: unknown): boolean {
  // An item has no `version`, so `delete(key, { version: item.version })` passes undefined.
  if (COMPARISON_NAME.test(name))
    return value !== false && (verb === 'delete' || value !== undefined)
  if (verb === 'delete') return value === undefined && ITEM_FIELD_NAME.test(name)
  if (name === 'mode') return verb === 'set' && /^(add|replace|[nx]x)$/i.test(String(value))
  if (value === false || value === 0) return OVERWRITE_NAME.test(name)
  return (value === true || value === 1) && NO_OVERWRITE_NAME.test(name)
}

function noSuchCondition(verb: string, name: string): StoreError {
  const advice = 'use add, replace, cas or delete(key, { casUnique }) for a conditional write'
  return invalid(verb, `there is no option ${name}: ${advice}`)
}

/** @throws StoreError `invalid` if `lock` would wait without limit, although an option sets one. */
export function checkLock(options: CallOptions | undefined): void {
  if (options?.timeoutMs !== undefined || options?.signal) return
  for (const [name, value] of givenIn(options)) {
    const isUnlimited = value === null || value === Infinity || value === !NO_WAIT_NAME.test(name)
    const isLimit = typeof value === 'boolean' || Number.parseFloat(String(value?.valueOf())) >= 0
    if (!WAIT_NAME.test(name) || isUnlimited || !isLimit) continue
    throw invalid('lock', `there is no option ${name}: use timeoutMs, which is 0 to try once`)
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
  for (const [name, value] of Object.entries(options ?? {})) {
    if (own.includes(name) || CALL_OPTIONS.includes(name)) continue
    // A selection that is undefined by mistake must not widen a flush to all keys.
    if (value === undefined && !(verb === 'flushAll' && SELECTION_NAME.test(name))) continue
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
