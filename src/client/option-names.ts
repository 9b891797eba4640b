/**
 * Rejects the options and arguments that a call does not know. Plain JavaScript has no compiler to
 * catch them, and ignoring another library's condition, expiry or prefix could lose data. Pure.
 */
import { StoreError } from './errors.ts'

const CALL = ['timeoutMs', 'signal']
const EXPIRY = ['expiresInS', 'ttl', 'expiresAt']
/** Every call on a key accepts these, because programs share one object between calls. */
const KEY_CALL = [...CALL, 'read', 'flags', ...EXPIRY]
/** An item may stand for the options of a call that compares its CAS unique. */
const ITEM = ['casUnique', 'value']
/** Node's own options, which are passed on. */
const TLS_CONTEXT = ['passphrase', 'pfx', 'crl', 'ciphers', 'minVersion', 'maxVersion']

const NAMES: Readonly<Record<string, readonly string[]>> = {
  connect: [...CALL, 'keyPrefix', 'login', 'tls', 'io'],
  'connect: tls': ['ca', 'cert', 'key', 'servername', ...TLS_CONTEXT],
  'session store': ['client', 'prefix', 'ttl'],
  'Keyv store': ['client'],
  cas: [...KEY_CALL, ...ITEM],
  delete: [...KEY_CALL, ...ITEM, 'expiresAtMs'],
  incr: [...KEY_CALL, 'initial'],
  decr: [...KEY_CALL, 'initial'],
  lock: [...CALL, 'expiresInS', 'ttl', 'holder'],
  watch: [...CALL, 'read', 'onStale', 'onSynced'],
  keys: [...CALL, 'read', 'prefix'],
  flushAll: [...CALL, 'read', 'delayS', 'all'],
}

/**
 * @param options The argument in the position of the options.
 * @param surplus The arguments after the options.
 * @throws StoreError `invalid`
 */
export function checkOptions(
  verb: string,
  options: unknown,
  surplus: readonly unknown[] = [],
): void {
  if (!surplus.every(isOmitted)) {
    throw invalid(verb, 'there are too many arguments: give all options in one object')
  }
  if (isOmitted(options)) return
  if (Object.prototype.toString.call(options) !== '[object Object]') {
    const example = verb === 'delete' ? '{ casUnique }' : '{ timeoutMs }'
    throw invalid(verb, `the options are not an object: give them by name, as in ${example}`)
  }
  const known = NAMES[verb] ?? KEY_CALL
  for (const name of Object.keys(options as object)) {
    if (known.includes(name)) continue
    const documented = known.filter((each) => each !== 'io')
    throw invalid(verb, `there is no option ${name}: use ${documented.join(', ')}`)
  }
}

/** Checks an object that says where to connect or what to watch. @throws StoreError `invalid` */
export function checkOnlyField(verb: string, object: object, field: string): void {
  const other = Object.keys(object).find((name) => name !== field)
  if (other === undefined) return
  throw invalid(verb, `${other} cannot stand beside ${field}: give options in the second argument`)
}

/** Neither the `false` of `flag && options` nor a callback, as other libraries take, is an option. */
function isOmitted(argument: unknown): boolean {
  if (typeof argument === 'function') return true
  return argument === undefined || argument === null || argument === false
}

function invalid(verb: string, why: string): StoreError {
  return new StoreError('invalid', `${verb}: ${why}`)
}
