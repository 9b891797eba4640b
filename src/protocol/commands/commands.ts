/**
 * Canonical commands: the form in which changes are proposed, logged, replicated and applied.
 *
 * A canonical command is memcached's own syntax with one spelling only: single spaces, plain
 * decimal numbers, no noreply, `\r\n` at the end of line and block:
 *
 *     set|add|replace|append|prepend <key> <flags> <exptime> <bytes>\r\n<value>\r\n
 *     cas <key> <flags> <exptime> <bytes> <cas unique>\r\n<value>\r\n
 *     delete <key>\r\n
 *     incr|decr <key> <delta>\r\n
 *     get <key> exptime=<seconds>\r\n       get and touch
 *     touch <key> <exptime>\r\n
 *     flush_all <exptime> [<number>]\r\n  with a number where there are shards (shards.ts)
 *
 * What only meta commands can ask for is written as options after the operands. A client that
 * "wins" is the one that is told to fetch the value anew; the others go on with the old value:
 *
 *     compare=<cas unique>    do nothing if the item has another CAS unique
 *     unique=<cas unique>     the item's new CAS unique, instead of the log's index
 *     win                     the first client that asks for a stale item wins
 *     stale                   keep the item, marked as out of date
 *     clear                   keep the item, without its value
 *     flags=<flags>           the new flags of an item that is cleared
 *     exptime=<seconds>       the item's new exptime
 *     vivify=<seconds>        if there is no item, make one with this exptime
 *     recache=<seconds>       the first client that asks when less than this is left wins
 *     initial=<number>        the value of an item that `vivify` makes
 *     keep                    an existing item keeps its expiry, whatever <exptime> says
 *     replaced                the reply is REPLACED instead of STORED if there was an item
 *
 *     base64                  the key is written in base64, as it has bytes that no line can have
 *
 * Options of a get or an incr take effect in the order in which they are written. An exptime stays
 * as the client gave it; it counts from the log time of the entry.
 *
 * An entry of the log may have several commands, one after the other (`commandEnd`).
 *
 * A client's number may stand before a command, on a line of its own (session-lines.ts).
 *
 * Members of earlier versions do not know all commands and options (`protocolFor`).
 */
import { ITEM_SIZE_BOUNDS, KEY_BYTES_MAX } from '../bounds.ts'
import { type CasUnique, parseCas } from '../cas-unique.ts'
import { FIRST_PROTOCOL, SINCE } from '../cluster/versions.ts'
import {
  type CanonicalNumber,
  canonicalFlags,
  canonicalSeconds,
  canonicalUint64,
} from '../numbers.ts'
import { PlainCommand } from './plain-commands.ts'
import {
  isOnceAt,
  isOnceLine,
  isOpen,
  OPEN,
  ownerIn,
  readOnce,
  shardToOpenIn,
} from './session-lines.ts'

const LF = 10

export { ITEM_SIZE_BOUNDS, ITEM_SIZE_MAX, KEY_BYTES_MAX } from '../bounds.ts'

/** An entry of the log has at most this many commands. */
export const GROUP_COMMANDS_MAX = 256

const STORE_VERBS = ['set', 'add', 'replace', 'append', 'prepend', 'cas'] as const
export type StoreVerb = (typeof STORE_VERBS)[number]

/**
 * The function that brings each option's value into its canonical spelling; null for options
 * without a value.
 */
const OPTIONS = {
  compare: canonicalUint64,
  unique: canonicalUint64,
  win: null,
  stale: null,
  clear: null,
  flags: canonicalFlags,
  exptime: canonicalSeconds,
  vivify: canonicalSeconds,
  recache: canonicalSeconds,
  initial: canonicalUint64,
  keep: null,
  replaced: null,
  base64: null,
} as const
export type OptionName = keyof typeof OPTIONS

/**
 * Options in the order in which they are written, with their values; 0 for those without a value.
 */
export type Options = ReadonlyMap<OptionName, CasUnique>

export const NO_OPTIONS: Options = new Map()

/** The options that each command may have. */
const OPTIONS_OF: Readonly<Record<string, readonly OptionName[]>> = {
  set: ['unique', 'keep', 'replaced', 'base64'],
  add: ['unique', 'base64'],
  replace: ['unique', 'keep', 'base64'],
  append: ['compare', 'unique', 'vivify', 'base64'],
  prepend: ['compare', 'unique', 'vivify', 'base64'],
  cas: ['unique', 'stale', 'keep', 'base64'],
  delete: ['compare', 'unique', 'stale', 'clear', 'flags', 'exptime', 'base64'],
  incr: ['compare', 'unique', 'exptime', 'vivify', 'initial', 'base64'],
  decr: ['compare', 'unique', 'exptime', 'vivify', 'initial', 'base64'],
  get: ['win', 'unique', 'exptime', 'vivify', 'recache', 'base64'],
}

export interface StoreCommand {
  readonly verb: StoreVerb
  readonly key: string
  readonly flags: number
  /**
   * In seconds, as memcached reads it: 0 is never, up to 30 days count from now, more is Unix time.
   */
  readonly exptime: number
  /** Only of a `cas`; 0 otherwise. */
  readonly casUnique: CasUnique
  readonly options: Options
  /** A part of the command's buffer, not a copy. */
  readonly value: Buffer
}

export interface DeleteCommand {
  readonly verb: 'delete'
  readonly key: string
  readonly options: Options
}

export interface ArithmeticCommand {
  readonly verb: 'incr' | 'decr'
  readonly key: string
  /** An unsigned 64-bit number. */
  readonly delta: CasUnique
  readonly options: Options
}

/** A read that changes the item: its expiry, or which client is to fetch its value anew. */
export interface GetCommand {
  readonly verb: 'get'
  readonly key: string
  readonly options: Options
}

export interface TouchCommand {
  readonly verb: 'touch'
  readonly key: string
  readonly exptime: number
}

export interface FlushCommand {
  readonly verb: 'flush_all'
  /** 0 flushes at once. */
  readonly exptime: number
  /** Each shard carries it out once; 0 if the first shard is to give it one. */
  readonly number: number
}

export type Command =
  | StoreCommand
  | DeleteCommand
  | ArithmeticCommand
  | GetCommand
  | TouchCommand
  | FlushCommand

/** @param options The text of the options, each with a space before it. */
export function canonicalStore(
  verb: StoreVerb,
  key: string,
  flags: CanonicalNumber,
  exptime: CanonicalNumber,
  valueBytes: number,
  cas: CanonicalNumber,
  options = '',
): string {
  const end = verb === 'cas' ? ` ${cas}` : ''
  return `${verb} ${key} ${flags} ${exptime} ${valueBytes}${end}${options}\r\n`
}

/** Builds a command that has no data block. */
export function canonicalLine(...words: readonly string[]): Buffer {
  return Buffer.from(`${words.join(' ')}\r\n`, 'latin1')
}

export function canonicalDelete(key: string): Buffer {
  return canonicalLine('delete', key)
}

/** @param options Only options that have a value. */
export function canonicalGet(key: string, options: Options): Buffer {
  const words = [...options].map(([name, value]) => `${name}=${value}`)
  const [word, ...mark] = keyWord(key)
  return canonicalLine('get', word, ...words, ...mark)
}

/**
 * How a key is written in a command: as it is or, if a line can't have its bytes, in base64 and
 * with the option `base64`.
 */
export function keyWord(key: string): readonly [word: string, ...option: 'base64'[]] {
  return needsBase64(key) ? [Buffer.from(key, 'latin1').toString('base64'), 'base64'] : [key]
}

/** Whether a key can be written: in base64 one of more than 186 bytes is longer than a command may have it. */
export function fitsCommand(key: string): boolean {
  return keyWord(key)[0].length <= KEY_BYTES_MAX
}

/** Whether a key has a space or a line end. Only meta commands can ask for such keys. */
export function needsBase64(key: string): boolean {
  return key.includes(' ') || key.includes('\n')
}

/** The number of words, without options, of the commands that the first version knows. */
const FIRST_WORD_COUNTS: Readonly<Record<string, number>> = { set: 5, add: 5, cas: 6, delete: 2 }

const plain = new PlainCommand()

/**
 * The version of the protocol that all members must speak before this command may be in the log.
 */
export function protocolFor(command: Buffer): number {
  if (isOpen(command) && ownerIn(command)) return SINCE.owners
  if (isOpen(command)) return shardToOpenIn(command) ? SINCE.shards : SINCE.sessions
  if (isOnceAt(command, 0)) return readOnce(command, 0).owner ? SINCE.owners : SINCE.sessions
  if (plain.readFirst(command, 0, command.length)) return FIRST_PROTOCOL
  const lineEnd = command.indexOf('\r\n')
  const words = command.toString('latin1', 0, lineEnd).split(' ')
  if (words.includes('replaced', 2)) return SINCE.replaced
  if (words.includes('keep', 2)) return SINCE.keep
  if (words[0] === 'flush_all' && words.length === 3) return SINCE.shards
  const isFirst = words.length === FIRST_WORD_COUNTS[words[0] ?? '']
  return isFirst ? FIRST_PROTOCOL : SINCE.commands
}

/** Whether these bytes are exactly one canonical command that this version knows. */
export function isCanonical(bytes: Buffer): boolean {
  if (plain.read(bytes, 0, bytes.length)) return true
  if (isOpen(bytes)) return bytes.equals(OPEN) || shardToOpenIn(bytes) !== undefined
  const lineEnd = bytes.indexOf('\r\n')
  if (lineEnd === -1) return false
  if (isOnceAt(bytes, 0)) {
    const numbered = bytes.subarray(lineEnd + 2)
    if (isOpen(numbered) || isOnceAt(numbered, 0)) return false
    return isOnceLine(bytes.toString('latin1', 0, lineEnd)) && isCanonical(numbered)
  }
  const words = bytes.toString('latin1', 0, lineEnd).split(' ')
  const [verb = '', key = '', ...rest] = words
  if (verb === 'flush_all') {
    const [number] = rest
    const isNumber = number === undefined || /^[1-9]\d{0,15}$/.test(number)
    const wordCount = number === undefined ? 2 : 3
    return isNumber && canonicalSeconds(key) === key && isLineOnly(bytes, lineEnd, wordCount, words)
  }
  if (key === '' || key.length > KEY_BYTES_MAX || key.includes('\n')) return false
  if (rest.includes('base64')) {
    if (rest.at(-1) !== 'base64' || keyWord(fromBase64(key))[0] !== key) return false
  }
  const [first = ''] = rest
  switch (verb) {
    case 'touch':
      return canonicalSeconds(first) === first && isLineOnly(bytes, lineEnd, 3, words)
    case 'incr':
    case 'decr':
      return (
        canonicalUint64(first) === first &&
        bytes.length === lineEnd + 2 &&
        areOptions(verb, rest.slice(1))
      )
    case 'get':
    case 'delete':
      return bytes.length === lineEnd + 2 && areOptions(verb, rest)
  }
  return isStoreVerb(verb) && isStore(verb, rest, bytes, lineEnd)
}

function isLineOnly(bytes: Buffer, lineEnd: number, wordCount: number, words: string[]): boolean {
  return words.length === wordCount && bytes.length === lineEnd + 2
}

function isStore(
  verb: StoreVerb,
  [flags = '', exptime = '', length = '', ...rest]: readonly string[],
  bytes: Buffer,
  lineEnd: number,
): boolean {
  const cas = verb === 'cas' ? rest.shift() : undefined
  const valueBytes = Number(length)
  return (
    canonicalFlags(flags) === flags &&
    canonicalSeconds(exptime) === exptime &&
    (verb !== 'cas' || (cas !== undefined && canonicalUint64(cas) === cas)) &&
    canonicalUint64(length) === length &&
    valueBytes <= ITEM_SIZE_BOUNDS.max &&
    areOptions(verb, rest) &&
    bytes.length === lineEnd + 2 + valueBytes + 2 &&
    bytes.toString('latin1', bytes.length - 2) === '\r\n'
  )
}

function areOptions(verb: string, words: readonly string[]): boolean {
  const names = words.map((word) => word.split('=', 1)[0])
  return new Set(names).size === names.length && words.every((word) => isOption(verb, word))
}

function isOption(verb: string, word: string): boolean {
  const [name, value] = splitOption(word)
  if (!OPTIONS_OF[verb]?.includes(name)) return false
  const canonical = OPTIONS[name]
  if (canonical === null) return word === name
  return word === `${name}=${value}` && canonical(value) === value
}

function splitOption(word: string): [name: OptionName, value: string] {
  const end = word.indexOf('=')
  return end === -1
    ? [word as OptionName, '']
    : [word.slice(0, end) as OptionName, word.slice(end + 1)]
}

/**
 * Finds the end of the canonical command that begins at `start`; others may follow it.
 * @returns -1 if no command is complete before `end`.
 */
export function commandEnd(bytes: Buffer, start: number, end: number): number {
  if (plain.readFirst(bytes, start, end)) return plain.end
  const newline = bytes.subarray(start, end).indexOf(LF)
  if (newline === -1) return -1
  const lineEnd = start + newline + 1
  if (isOnceAt(bytes, start)) return commandEnd(bytes, lineEnd, end)
  const words = bytes.toString('latin1', start, lineEnd - 2).split(' ')
  if (!isStoreVerb(words[0] ?? '') && words[0] !== 'load') return lineEnd
  const valueBytes = Number(words[4])
  const valueEnd = lineEnd + valueBytes + 2
  return valueEnd <= end ? valueEnd : -1
}

/**
 * Splits an entry's body into its commands. If the last one is incomplete it is all that is left.
 */
export function commandsIn(body: Buffer): Buffer[] {
  const commands: Buffer[] = []
  for (let start = 0; start < body.length; ) {
    const end = commandEnd(body, start, body.length)
    const next = end === -1 ? body.length : end
    commands.push(body.subarray(start, next))
    start = next
  }
  return commands
}

/**
 * Parses a canonical command.
 * @throws Error if it is not one. As the log's checksum was right, another version wrote it.
 */
export function parseCommand(command: Buffer): Command {
  const lineEnd = command.indexOf(LF) - 1
  const words = command.toString('latin1', 0, lineEnd).split(' ')
  const [verb = '', word = '', third = '', fourth, fifth] = words
  const key = words.length > 2 && words.at(-1) === 'base64' ? fromBase64(word) : word
  switch (verb) {
    case 'delete':
    case 'get':
      return { verb, key, options: parseOptions(words, 2) }
    case 'incr':
    case 'decr':
      return { verb, key, delta: parseNumber(third), options: parseOptions(words, 3) }
    case 'touch':
      return { verb, key, exptime: Number(third) }
    case 'flush_all':
      return { verb, exptime: Number(word), number: Number(third) }
  }
  if (!isStoreVerb(verb)) throw new Error(`unknown command in the log: ${JSON.stringify(verb)}`)
  return {
    verb,
    key,
    flags: Number(third),
    exptime: Number(fourth),
    casUnique: verb === 'cas' ? parseNumber(words[5] ?? '') : 0,
    options: parseOptions(words, verb === 'cas' ? 6 : 5),
    value: command.subarray(lineEnd + 2, lineEnd + 2 + Number(fifth)),
  }
}

/** @param start The index of the first option among the words of a canonical command. */
export function parseOptions(words: readonly string[], start: number): Options {
  if (words.length <= start) return NO_OPTIONS
  return new Map(
    words.slice(start).map((word) => {
      const [name, value] = splitOption(word)
      return [name, value.startsWith('-') ? Number(value) : parseNumber(value)]
    }),
  )
}

function fromBase64(word: string): string {
  return Buffer.from(word, 'base64').toString('latin1')
}

function parseNumber(text: string): CasUnique {
  return parseCas(text) ?? 0
}

export function isStoreVerb(verb: string): verb is StoreVerb {
  return (STORE_VERBS as readonly string[]).includes(verb)
}
