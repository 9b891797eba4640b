/**
 * Builds each call's request in memcached's text protocol (doc/protocol.txt), and reads its reply.
 *
 * A Request can be sent any number of times. All arguments are validated here, before anything is
 * sent. Pure, except that distant expiry times are computed with the wall clock.
 *
 * A request is latin1 text, one character per byte. Short values are inlined, because one string
 * for many requests is the cheapest socket write. Long values stay Buffers.
 */

import { ITEM_SIZE_BOUNDS, KEY_BYTES_MAX } from '../protocol/bounds.ts'
import { ALL } from '../protocol/commands/flush-lines.ts'
import { REFUSED_FLAG } from '../protocol/commands/refused-sets.ts'
import { parseStats } from '../protocol/memcached/stat-lines.ts'
import { UINT64_MAX, UNSIGNED_MINUS_ONE } from '../protocol/numbers.ts'
import type { CountOptions, Item, Value, WriteOptions } from './api.ts'
import { StoreError } from './errors.ts'
import type { RawItem } from './item-collector.ts'
import { keyBytes, keyString } from './key-strings.ts'
import { writeOptionsOf } from './write-options.ts'

export interface LibraryRequest {
  readonly verb: string
  /** The key; empty if the call has none, or many. */
  readonly key: string
  /** The keys of a multi-key call; otherwise null. */
  readonly keys: readonly string[] | null
  /** Whether the request is read-only, and so always safe to retry. */
  readonly isRead: boolean
  /** Whether any server may answer from its own copy, without asking the leader. */
  readonly isLocal: boolean
  /** The request as latin1 text, one character for each byte. */
  readonly text: string
  /** A long value, to be sent after the text and followed by a line end. */
  readonly body: Buffer | null
  readonly readReply: ReplyReader
  /** Whether its timeout begins again whenever a server reports progress. */
  readonly isLong?: boolean
  /** Whether it neither waits for the client's other calls nor delays them. */
  readonly isUnordered?: boolean
}

/** @returns the result of the call, or UNEXPECTED if the reply does not match the request. */
export type ReplyReader = (
  line: string,
  items: readonly RawItem[],
  statistics: readonly string[],
) => unknown

export const UNEXPECTED = Symbol('no reply to this request')

export type LibraryStoreVerb = 'set' | 'add' | 'replace' | 'append' | 'prepend' | 'cas'

/** Values up to this length are copied into the text. */
const TEXT_BYTES_MAX = 2 * 1024
/** The limit for all keys of one `get`; servers accept a line of 1 MiB. */
const KEYS_BYTES_MAX = 512 * 1024
/** The longest relative time; memcached treats a larger number as Unix time. */
const RELATIVE_S_MAX = 30 * 24 * 3_600
export const LEASE_S_MAX = 24 * 3_600
const UINT32_MAX = 2 ** 32 - 1
const SECONDS_MAX = 100 * 365 * 24 * 3_600

// ---------------------------------------------------------------------- replies

/** Creates a reader that maps one-word replies to results. */
function words(table: Readonly<Record<string, unknown>>): ReplyReader {
  const meanings = new Map(Object.entries(table))
  return (line) => (meanings.has(line) ? meanings.get(line) : UNEXPECTED)
}

const readStored = words({ STORED: true, NOT_STORED: false })
const STORE_REPLIES: Readonly<Record<LibraryStoreVerb, ReplyReader>> = {
  set: words({ STORED: undefined }),
  add: readStored,
  replace: readStored,
  append: readStored,
  prepend: readStored,
  cas: words({ STORED: 'stored', EXISTS: 'exists', NOT_FOUND: 'notFound' }),
}
const readDeleted = words({ DELETED: true, NOT_FOUND: false })
const readDeletedListed = words({ HD: true, NF: false })
const readSetListed = words({ HD: undefined })
const readTouched = words({ TOUCHED: true, NOT_FOUND: false })
const readFlushed = words({ OK: undefined })
const readDeletedIf = words({ HD: 'deleted', EX: 'exists', NF: 'notFound' })
const readKept = words({ HD: 'stored', EX: 'exists', NF: 'notFound' })

/** Reads the seconds until an item expires from the line `ME <key> exp=<seconds, or -1> …`. */
const readTimeLeft: ReplyReader = (line) => {
  if (line === 'EN') return null
  const seconds = /^ME [^ ]+ exp=(-1|\d+) /.exec(line)?.[1]
  if (seconds === undefined) return UNEXPECTED
  return seconds === '-1' ? 0 : Math.min(Math.max(1, Number(seconds)), SECONDS_MAX)
}

/** Reads the token of a lock that was acquired or renewed; null if another client has the key. */
const readToken: ReplyReader = (line) => {
  const [, code, token = ''] = /^(HD|NS|EX|NF) c(\d{1,20})$/.exec(line) ?? []
  if (code === undefined) return UNEXPECTED
  return code === 'HD' ? BigInt(token) : null
}

const readNumber: ReplyReader = (line) => {
  if (line === 'NOT_FOUND') return null
  return /^\d{1,20}$/.test(line) ? BigInt(line) : UNEXPECTED
}

const readValue: ReplyReader = (line, items) => {
  if (line !== 'END' || items.length > 1) return UNEXPECTED
  return items.length === 0 ? null : (items[0] as RawItem).value
}

const readItem: ReplyReader = (line, items) => {
  if (line !== 'END' || items.length > 1) return UNEXPECTED
  return items.length === 0 ? null : itemOf(items[0] as RawItem)
}

const readValues: ReplyReader = (line, items) =>
  line === 'END' ? new Map(items.map((item) => [keyString(item.key), item.value])) : UNEXPECTED

const readItems: ReplyReader = (line, items) =>
  line === 'END' ? new Map(items.map((item) => [keyString(item.key), itemOf(item)])) : UNEXPECTED

const readStatistics: ReplyReader = (line, _, statistics) => {
  if (line !== 'END' && line !== 'RESET') return UNEXPECTED
  return parseStats(statistics)
}

function itemOf({ value, flags, casUnique }: RawItem): Item {
  return { value, flags, casUnique: BigInt(casUnique ?? 0) }
}

// --------------------------------------------------------------------- requests

export function storeRequest(
  verb: LibraryStoreVerb,
  key: string,
  value: Value,
  options: WriteOptions | undefined,
  wallMs: () => number,
  casUnique?: bigint,
): LibraryRequest {
  const where = keyText(verb, key)
  const flags = flagsOf(verb, key, options)
  const exptime = expiryOf(verb, key, options, wallMs)
  const cas = verb === 'cas' ? ` ${uint64(verb, key, casUnique, 'casUnique', false)}` : ''
  const bytes = byteLength(verb, key, value)
  const line = `${verb} ${where} ${flags} ${exptime} ${bytes}${cas}\r\n`
  return writeValue(verb, key, line, value, bytes, STORE_REPLIES[verb])
}

/** Whether no cluster accepts this value. */
export function isAboveAnyLimit(value: Value): boolean {
  const bytes = typeof value === 'string' ? Buffer.byteLength(value) : value?.length
  return bytes > ITEM_SIZE_BOUNDS.max
}

/** Removes the old value of an evictable key, in place of a `set` that is not sent. */
export function removeOldValueRequest(key: string): LibraryRequest {
  return write('set', key, `md ${keyText('set', key)} C0 ${REFUSED_FLAG}\r\n`, readDeletedIf)
}

/** Like `cas`, but keeps the expiry. */
export function casKeepingRequest(
  key: string,
  value: Value,
  options: WriteOptions,
  casUnique: bigint,
): LibraryRequest {
  const flags = flagsOf('cas', key, options)
  const bytes = byteLength('cas', key, value)
  const line = `ms ${keyText('cas', key)} ${bytes} C${casUnique} F${flags} K\r\n`
  return writeValue('cas', key, line, value, bytes, readKept)
}

/** Reads an item's TTL in seconds, rounded up: 0 if it never expires, null if it is missing. */
export function timeLeftRequest(key: string): LibraryRequest {
  return read('ttl', key, `me ${keyText('ttl', key)}\r\n`, readTimeLeft, false)
}

export function deleteRequest(key: string): LibraryRequest {
  // A final `noreply` would suppress the reply. The server ignores the 0 after it.
  const end = key === 'noreply' ? ' 0' : ''
  return write('delete', key, `delete ${keyText('delete', key)}${end}\r\n`, readDeleted)
}

/** Like `deleteRequest`, for any key that a server has listed. */
export function deleteListedRequest(key: string): LibraryRequest {
  const [word, flag] = listedKeyWords(key)
  return write('delete', key, `md ${word}${flag}\r\n`, readDeletedListed)
}

/** Like a `set`, for any key that a server has listed. */
export function setListedRequest(
  key: string,
  value: Value,
  options: WriteOptions | undefined,
  wallMs: () => number,
): LibraryRequest {
  const [word, flag] = listedKeyWords(key)
  const bytes = byteLength('set', key, value)
  const fields = `F${flagsOf('set', key, options)} T${expiryOf('set', key, options, wallMs)}`
  const line = `ms ${word} ${bytes}${flag} ${fields}\r\n`
  return writeValue('set', key, line, value, bytes, readSetListed)
}

function listedKeyWords(key: string): [word: string, flag: string] {
  const bytes = keyBytes(key)
  const encoded = Buffer.from(bytes, 'latin1').toString('base64')
  // A key that is too long to be encoded was stored as it is.
  return encoded.length <= KEY_BYTES_MAX ? [encoded, ' b'] : [bytes, '']
}

/** Deletes the item only if it still has this CAS unique. */
export function deleteIfRequest(key: string, casUnique: bigint): LibraryRequest {
  const cas = uint64('delete', key, casUnique, 'casUnique', false)
  return write('delete', key, `md ${keyText('delete', key)} C${cas}\r\n`, readDeletedIf)
}

export function arithmeticRequest(
  verb: 'incr' | 'decr',
  key: string,
  by: number | bigint,
  options: CountOptions | undefined,
  wallMs: () => number,
): LibraryRequest {
  const delta = uint64(verb, key, by, 'by', true)
  const where = keyText(verb, key)
  if (options?.initial === undefined)
    return write(verb, key, `${verb} ${where} ${delta}\r\n`, readNumber)
  const initial = uint64(verb, key, options.initial, 'initial', true)
  const exptime = expiryOf(verb, key, writeOptionsOf(verb, options), wallMs)
  const mode = verb === 'incr' ? 'I' : 'D'
  return write(
    verb,
    key,
    `ma ${where} M${mode} D${delta} N${exptime} J${initial} v\r\n`,
    readNumber,
  )
}

export function getAndTouchRequest(
  key: string,
  expiresInS: number,
  wallMs: () => number,
): LibraryRequest {
  const verb = 'getAndTouch'
  const exptime = exptimeOf(verb, key, expiresInS, wallMs)
  return write(verb, key, `gat ${exptime} ${keyText(verb, key)}\r\n`, readValue)
}

/**
 * Creates a lock, or renews it if its token is given. The result is the token; null if another
 * client has the key.
 */
export function lockRequest(
  key: string,
  holder: string,
  expiresInS: number,
  token: bigint | null,
): LibraryRequest {
  if (!Number.isInteger(expiresInS) || expiresInS < 1 || expiresInS > LEASE_S_MAX) {
    const rule = `expiresInS must be a whole number from 1 to ${LEASE_S_MAX}`
    throw invalid('lock', key, rule, expiresInS)
  }
  const condition = token === null ? 'ME' : `C${token} E${token}`
  const bytes = byteLength('lock', key, holder)
  const line = `ms ${keyText('lock', key)} ${bytes} ${condition} T${expiresInS} H c\r\n`
  const request = writeValue('lock', key, line, holder, bytes, readToken)
  // A renewal compares the token, so it is harmless at any time, and it must not be late.
  return { ...request, isUnordered: token !== null }
}

export function touchRequest(
  key: string,
  expiresInS: number,
  wallMs: () => number,
): LibraryRequest {
  const exptime = exptimeOf('touch', key, expiresInS, wallMs)
  return write('touch', key, `touch ${keyText('touch', key)} ${exptime}\r\n`, readTouched)
}

export function flushRequest(
  delayS: number,
  isOfAll: boolean,
  wallMs: () => number,
): LibraryRequest {
  const delay = exptimeOf('flushAll', '', delayS, wallMs, 'the delay (delayS)')
  const operands = isOfAll ? ` ${delay} ${ALL}` : delay === 0 ? '' : ` ${delay}`
  return write('flushAll', '', `flush_all${operands}\r\n`, readFlushed)
}

export function statsRequest(about: string): LibraryRequest {
  if (!/^[a-z]*$/.test(about)) throw invalid('stats', '', 'the group must be one word', about)
  const text = about === '' ? 'stats\r\n' : `stats ${about}\r\n`
  return { ...read('stats', '', text, readStatistics, false), isUnordered: true }
}

export function getRequest(verb: 'get' | 'gets', key: string, isLocal: boolean): LibraryRequest {
  const word = isLocal ? 'get-local' : verb
  const reply = verb === 'get' ? readValue : readItem
  return read(verb, key, `${word} ${keyText(verb, key)}\r\n`, reply, isLocal)
}

export function getManyRequest(
  verb: 'get' | 'gets',
  keys: readonly string[],
  isLocal: boolean,
): LibraryRequest {
  const word = isLocal ? 'get-local' : verb
  const text = `${word} ${keys.map((key) => keyText(verb, key)).join(' ')}\r\n`
  if (text.length > KEYS_BYTES_MAX) {
    throw new StoreError(
      'invalid',
      `${verb}: ${keys.length} keys are too many: ask for fewer at once`,
    )
  }
  return read(verb, '', text, verb === 'get' ? readValues : readItems, isLocal, keys)
}

function writeValue(
  verb: string,
  key: string,
  line: string,
  value: Value,
  bytes: number,
  readReply: ReplyReader,
): LibraryRequest {
  if (bytes <= TEXT_BYTES_MAX) {
    return write(verb, key, `${line}${latin1Of(value, bytes)}\r\n`, readReply)
  }
  return write(verb, key, line, readReply, bufferOf(value))
}

/** Copies no bytes. */
export function bufferOf(value: Value): Buffer {
  if (typeof value === 'string') return Buffer.from(value)
  return Buffer.isBuffer(value) ? value : Buffer.from(value.buffer, value.byteOffset, value.length)
}

function write(
  verb: string,
  key: string,
  text: string,
  readReply: ReplyReader,
  body: Buffer | null = null,
): LibraryRequest {
  return { verb, key, keys: null, isRead: false, isLocal: false, text, body, readReply }
}

function read(
  verb: string,
  key: string,
  text: string,
  readReply: ReplyReader,
  isLocal: boolean,
  keys: readonly string[] | null = null,
): LibraryRequest {
  return { verb, key, keys, isRead: true, isLocal, text, body: null, readReply }
}

// ----------------------------------------------------------------------- checks

function invalid(verb: string, key: string, rule: string, given: unknown): StoreError {
  const where = key === '' ? verb : `${verb} ${shownKey(key)}`
  const shown = typeof given === 'string' ? JSON.stringify(given).slice(0, 100) : String(given)
  return new StoreError('invalid', `${where}: ${rule}: ${shown}`)
}

/** The key as messages show it: in quotes if it has characters that are not printable ASCII. */
export function shownKey(key: string): string {
  return /^[!-~]+$/.test(key) ? key : JSON.stringify(key)
}

/** @returns the key's bytes as latin1 text, one character for each. */
export function keyText(verb: string, key: string): string {
  let isAscii = typeof key === 'string'
  for (let k = 0; isAscii && k < key.length; k++) {
    const code = key.charCodeAt(k)
    if (code <= 0x20 || code === 0x7f) throw badKey(verb, key)
    if (code > 0x7f) isAscii = false
  }
  const text = isAscii ? key : utf8Of(verb, key)
  if (text.length < 1 || text.length > KEY_BYTES_MAX) throw badKey(verb, key)
  return text
}

export function isLibraryKey(key: string): boolean {
  try {
    keyText('set', key)
    return true
  } catch {
    return false
  }
}

function utf8Of(verb: string, key: unknown): string {
  if (typeof key !== 'string' || key.length > KEY_BYTES_MAX) throw badKey(verb, key)
  const text = keyBytes(key)
  const isBad = [...text].some((character) => character <= ' ' || character === '\x7f')
  // A string that does not survive the round trip would address another key.
  if (isBad || keyString(text) !== key) throw badKey(verb, key)
  return text
}

function badKey(verb: string, key: unknown): StoreError {
  const rule = `a key must be 1 to ${KEY_BYTES_MAX} bytes of text without spaces or control characters`
  return invalid(verb, '', rule, key)
}

function byteLength(verb: string, key: string, value: Value): number {
  const isText = typeof value === 'string'
  // Unlike `instanceof`, this recognizes an array from another realm, such as a test sandbox.
  if (!isText && value?.[Symbol.toStringTag] !== 'Uint8Array') {
    throw invalid(verb, key, 'a value must be a string, a Buffer or a Uint8Array', typeof value)
  }
  const bytes = isText ? Buffer.byteLength(value) : value.length
  if (bytes > ITEM_SIZE_BOUNDS.max) {
    const message = `the value is too long: no cluster accepts more than ${ITEM_SIZE_BOUNDS.max} bytes`
    throw new StoreError('tooLarge', `${verb} ${shownKey(key)}: ${message}`)
  }
  return bytes
}

function flagsOf(verb: string, key: string, options: WriteOptions | undefined): number {
  const flags = options?.flags ?? 0
  if (Number.isInteger(flags) && flags >= 0 && flags <= UINT32_MAX) return flags
  throw invalid(verb, key, `flags must be a whole number from 0 to ${UINT32_MAX}`, flags)
}

function latin1Of(value: Value, bytes: number): string {
  if (typeof value !== 'string') return bufferOf(value).toString('latin1')
  return value.length === bytes ? value : Buffer.from(value).toString('latin1')
}

function expiryOf(
  verb: string,
  key: string,
  { expiresInS = 0, expiresAt }: WriteOptions = {},
  wallMs: () => number,
): number {
  if (expiresAt === undefined) return exptimeOf(verb, key, expiresInS, wallMs)
  const seconds = Math.ceil(Number(expiresAt) / 1_000)
  if (!Number.isSafeInteger(seconds) || expiresInS !== 0) {
    throw invalid(verb, key, 'expiresAt must be a Date, without expiresInS', expiresAt)
  }
  // The server would treat a smaller number as a relative time.
  return unixTime(Math.max(RELATIVE_S_MAX + 1, seconds))
}

/** Skips the one timestamp that servers interpret as -1. */
function unixTime(seconds: number): number {
  return seconds === UNSIGNED_MINUS_ONE ? seconds + 1 : seconds
}

function exptimeOf(
  verb: string,
  key: string,
  seconds: number,
  wallMs: () => number,
  name = 'the expiry (expiresInS)',
): number {
  if (!Number.isInteger(seconds) || seconds < 0 || seconds > SECONDS_MAX) {
    throw invalid(
      verb,
      key,
      `${name} must be a whole number of seconds from 0 to ${SECONDS_MAX}`,
      seconds,
    )
  }
  return seconds <= RELATIVE_S_MAX ? seconds : unixTime(Math.ceil(wallMs() / 1_000) + seconds)
}

function uint64(verb: string, key: string, given: unknown, name: string, mayBeNumber: boolean) {
  const isExact = typeof given === 'bigint' || (mayBeNumber && Number.isSafeInteger(given))
  const number = isExact ? BigInt(given as number | bigint) : -1n
  if (number < 0n || number > UINT64_MAX) {
    const kind = mayBeNumber ? 'a whole number, or a bigint,' : 'a bigint'
    throw invalid(verb, key, `${name} must be ${kind} from 0 to 2^64 - 1`, given)
  }
  return number
}
