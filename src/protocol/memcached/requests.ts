/**
 * The requests that clients can make, and a parser for lines that no data block follows. Pure.
 *
 * Source: memcached's doc/protocol.txt and the behaviour of 1.6.45.
 */

import { canonicalLine, KEY_BYTES_MAX, type Options, parseOptions } from '../commands/commands.ts'
import { shardToOpenIn } from '../commands/session-lines.ts'
import { COMMANDS, type Operand } from '../commands/table.ts'
import { canonicalExptime, canonicalUint32, canonicalUint64 } from '../numbers.ts'
import type { Packet } from './binary-replies.ts'
import type { KeyLine } from './key-line.ts'
import {
  areFlags,
  decodeBase64,
  type MetaGet,
  type MetaRequest,
  parseMetaArithmetic,
  parseMetaDelete,
  parseMetaGet,
} from './meta.ts'
import { FORMAT_ERROR } from './replies.ts'

/**
 * The version of memcached whose protocol this is. Client libraries expect three numbers, the first
 * of them at least 1.
 */
export const PROTOCOL_VERSION = '1.6.45'

export type Request =
  | {
      readonly kind: 'get'
      readonly keys: readonly string[]
      /** The rest of the keys, if the line is long. */
      readonly more?: KeyLine
      readonly withCas: boolean
    }
  /** Not in memcached's protocol: a read of what this server has applied so far. */
  | { readonly kind: 'getLocal'; readonly keys: readonly string[]; readonly more?: KeyLine }
  /** Get and touch. */
  | {
      readonly kind: 'gat'
      readonly keys: readonly string[]
      readonly withCas: boolean
      readonly options: Options
    }
  | { readonly kind: 'metaGet'; readonly get: MetaGet }
  | { readonly kind: 'metaDebug'; readonly key: string; readonly keyText: string }
  | {
      readonly kind: 'write'
      readonly command: Buffer
      readonly noreply: boolean
      readonly meta?: MetaRequest
      /** The line with its number, by which the client may send it again. */
      readonly once?: Buffer
      /** Of a client that speaks binary, here and below. */
      readonly packet?: Packet
    }
  /** Plain sets, one after the other, as the client sent them. */
  | {
      readonly kind: 'sets'
      readonly commands: Buffer
      readonly count: number
      readonly packets?: readonly Packet[]
    }
  /** The client speaks binary: another decoder has to go on with these bytes (binary.ts). */
  | { readonly kind: 'binary'; readonly rest: Buffer }
  | { readonly kind: 'packetGet'; readonly packet: Packet }
  /** A read that sets the item's expiry; of a touch the value is not answered. */
  | { readonly kind: 'packetTouch'; readonly packet: Packet; readonly options: Options }
  | {
      readonly kind: 'stats'
      readonly words: readonly string[]
      /** Lists have only the keys that begin with this. */
      readonly prefix?: string
      readonly packet?: Packet
    }
  | { readonly kind: 'verbosity'; readonly level: number; readonly noreply: boolean }
  | { readonly kind: 'memoryLimit'; readonly limitBytes: number; readonly noreply: boolean }
  | { readonly kind: 'shutdown'; readonly isValid: boolean; readonly noreply: boolean }
  /** A login, which comes before all other requests. */
  | {
      readonly kind: 'auth'
      readonly user: string
      readonly password: string
      readonly packet?: Packet
    }
  /**
   * From here to `backup`: requests about the cluster. memcached has none of them, and would answer
   * ERROR.
   */
  | { readonly kind: 'cluster'; readonly question: 'get-servers' | 'status' }
  | {
      readonly kind: 'remove'
      readonly server: string
      /** Whether it may leave its shard with two voters, where there were more. */
      readonly isInsisted?: true
    }
  /** Another server than this one shall lead. */
  | { readonly kind: 'handOver'; readonly server: string }
  | { readonly kind: 'itemSizeMax'; readonly bytes: number }
  | { readonly kind: 'readMode'; readonly mode: string }
  /** Lets a server become a member of another shard. */
  | { readonly kind: 'moveServer'; readonly server: string; readonly shard: number }
  /** How many shards there shall be; `stop` ends what is under way. */
  | { readonly kind: 'division'; readonly wanted: string }
  | { readonly kind: 'backup' }
  /** Answer the requests before this one, then close the connection. */
  | { readonly kind: 'quit' }
  /**
   * Answer this line and go on. It is empty if `noreply` suppresses it.
   * @param bytes What a client that speaks binary gets instead, one character for each byte.
   */
  | { readonly kind: 'answer'; readonly line: string; readonly bytes?: string }

/**
 * The first word of a `stats` request that stands for a list of all keys. No client can ask for one
 * with `stats` itself, as the words of a line have no blanks.
 */
export const DUMPS = { metadump: 'lru_crawler metadump', mgdump: 'lru_crawler mgdump' } as const

const EXPTIME_ERROR = 'CLIENT_ERROR invalid exptime argument'
const AUTOMOVE_MAX = 2
const MEMORY_LIMIT_MIB = { min: 8, max: 1_000_000_000 } as const

export function answer(line: string): Request {
  return { kind: 'answer', line }
}

/**
 * Parses a line that no data block follows.
 * @param words The words of the line; at least one.
 * @returns null if the connection is to be closed without an answer.
 */
export function parseLine(words: readonly string[]): Request | null {
  switch (words[0]) {
    case 'get':
    case 'gets':
      return parseGet(words)
    case 'get-local': {
      const keys = words.slice(1)
      return areKeys(keys) ? { kind: 'getLocal', keys } : answer(FORMAT_ERROR)
    }
    case 'gat':
    case 'gats':
      return parseGat(words)
    case 'mg': {
      const get = parseMetaGet(words)
      return 'error' in get ? answer(get.error) : { kind: 'metaGet', get }
    }
    case 'md':
      return metaWrite(parseMetaDelete(words))
    case 'ma':
      return metaWrite(parseMetaArithmetic(words))
    case 'me':
      return parseMetaDebug(words)
    case 'mn':
      return answer('MN')
    case 'version':
      return answer(`VERSION ${PROTOCOL_VERSION}`)
    case 'stats':
      return { kind: 'stats', words: words.slice(1) }
    case 'session': {
      const command = canonicalLine('open', 'client', ...words.slice(1))
      const isValid = shardToOpenIn(command) !== undefined && !words.includes('of')
      return isValid ? { kind: 'write', command, noreply: false } : answer(FORMAT_ERROR)
    }
    case 'get-servers':
    case 'status':
      return { kind: 'cluster', question: words[0] }
    case 'remove-server':
      return {
        ...{ kind: 'remove', server: words[1] ?? '' },
        ...(words[2] === 'anyway' ? { isInsisted: true } : {}),
      }
    case 'hand-over':
      return { kind: 'handOver', server: words[1] ?? '' }
    case 'item-size-max':
      return { kind: 'itemSizeMax', bytes: Number(canonicalUint32(words[1] ?? '') ?? Number.NaN) }
    case 'read-mode':
      return { kind: 'readMode', mode: words[1] ?? '' }
    case 'move-server': {
      const shard = Number(canonicalUint32(words[2] ?? '') ?? Number.NaN)
      return { kind: 'moveServer', server: words[1] ?? '', shard }
    }
    case 'shard-count':
      return { kind: 'division', wanted: words[1] ?? '' }
    case 'backup':
      return { kind: 'backup' }
    case 'quit':
      return { kind: 'quit' }
  }
  const [first, operand] = COMMANDS.get(words[0] ?? '')?.operands ?? []
  return first === 'key' ? parseWrite(words, operand) : parseOther(words)
}

/** With noreply even an error is not sent: its line becomes empty. */
function silently(noreply: boolean, request: Request): Request {
  return noreply && request.kind === 'answer' ? { ...request, line: '' } : request
}

function isNoreply(words: readonly string[]): boolean {
  return words.at(-1) === 'noreply'
}

function areKeys(keys: readonly string[]): boolean {
  return keys.length > 0 && keys.every((key) => key.length <= KEY_BYTES_MAX)
}

function parseGet(words: readonly string[]): Request {
  const keys = words.slice(1)
  return areKeys(keys) ? { kind: 'get', keys, withCas: words[0] === 'gets' } : answer(FORMAT_ERROR)
}

function parseGat(words: readonly string[]): Request {
  const keys = words.slice(2)
  if (keys.length === 0) return answer(FORMAT_ERROR)
  const exptime = canonicalExptime(words[1] ?? '')
  if (exptime === null) return answer(EXPTIME_ERROR)
  if (!areKeys(keys)) return answer(FORMAT_ERROR)
  const options = parseOptions([`exptime=${exptime}`], 0)
  return { kind: 'gat', keys, withCas: words[0] === 'gats', options }
}

function metaWrite(
  parsed: { readonly error: string } | { readonly meta: MetaRequest; readonly command: Buffer },
): Request {
  return 'error' in parsed ? answer(parsed.error) : { kind: 'write', noreply: false, ...parsed }
}

function parseMetaDebug([, word, ...flags]: readonly string[]): Request {
  if (word === undefined || word.length > KEY_BYTES_MAX || !areFlags(flags)) {
    return answer(FORMAT_ERROR)
  }
  if (flags[0] !== 'b') return { kind: 'metaDebug', key: word, keyText: word }
  const key = decodeBase64(word)
  return key === null ? answer(FORMAT_ERROR) : { kind: 'metaDebug', key, keyText: word }
}

/** Parses a command of the table that has a key, at most one more operand, and no value. */
function parseWrite(words: readonly string[], operand: Operand | undefined): Request {
  const noreply = isNoreply(words)
  const [verb = '', key, word] = words
  // Old clients send a time after the key of a delete; it is ignored.
  if (key === undefined || (operand ? word === undefined : words.length > 4)) {
    return answer(FORMAT_ERROR)
  }
  if (key.length > KEY_BYTES_MAX) return silently(noreply, answer(FORMAT_ERROR))
  if (!operand) return { kind: 'write', command: canonicalLine(verb, key), noreply }
  const isExptime = operand === 'exptime'
  const number = (isExptime ? canonicalExptime : canonicalUint64)(word ?? '')
  if (number !== null) return { kind: 'write', command: canonicalLine(verb, key, number), noreply }
  const error = isExptime ? EXPTIME_ERROR : 'CLIENT_ERROR invalid numeric delta argument'
  return silently(noreply, answer(error))
}

function parseFlush(words: readonly string[], noreply: boolean): Request {
  const isNow = words.length === (noreply ? 2 : 1)
  const exptime = isNow ? '0' : canonicalExptime(words[1] ?? '')
  if (exptime === null) return answer(EXPTIME_ERROR)
  return { kind: 'write', command: canonicalLine('flush_all', exptime), noreply }
}

/**
 * Parses commands about the server as a whole, and unknown ones. Only these may have spaces before
 * them.
 * @returns null if the connection is to be closed without an answer.
 */
export function parseOther(words: readonly string[]): Request | null {
  const noreply = isNoreply(words)
  const last = words.at(-1) ?? ''
  const request = parseServerCommand(words, noreply)
  if (request) return silently(noreply, request)
  return last.startsWith('HTTP/') ? null : silently(noreply, answer('ERROR'))
}

function parseServerCommand(words: readonly string[], noreply: boolean): Request | null {
  const [verb, first = '', second] = words
  switch (verb) {
    case 'flush_all':
      return parseFlush(words, noreply)
    case 'verbosity': {
      const level = canonicalUint32(first)
      return level === null
        ? answer(FORMAT_ERROR)
        : { kind: 'verbosity', level: Number(level), noreply }
    }
    case 'cache_memlimit':
      return parseMemoryLimit(canonicalUint32(first), noreply)
    case 'shutdown':
      return { kind: 'shutdown', isValid: isShutdown(words), noreply }
    case 'slabs':
      if (words.length === 4 && first === 'reassign') {
        return answer('CLIENT_ERROR slab reassignment disabled')
      }
      if (words.length < 3 || first !== 'automove') return answer('ERROR')
      return parseAutomove(canonicalUint32(second ?? ''))
    case 'lru':
      return words.length >= 3 && ['tune', 'mode', 'temp_ttl'].includes(first)
        ? answer('OK')
        : answer('ERROR')
    case 'lru_crawler':
      if (words.length === 3 && (first === 'metadump' || first === 'mgdump')) {
        return { kind: 'stats', words: [DUMPS[first], second ?? ''] }
      }
      if (first === 'crawl' && words.length >= 3) {
        return answer('CLIENT_ERROR lru crawler disabled')
      }
      return ['enable', 'disable', 'sleep', 'tocrawl'].includes(first)
        ? answer('OK')
        : answer('ERROR')
    case 'watch':
      return answer('CLIENT_ERROR watch commands not allowed')
  }
  return null
}

function isShutdown(words: readonly string[]): boolean {
  return words.length === 1 || (words.length === 2 && words[1] === 'graceful')
}

function parseAutomove(level: string | null): Request {
  if (level === null) return answer(FORMAT_ERROR)
  return Number(level) <= AUTOMOVE_MAX ? answer('OK') : answer('ERROR')
}

function parseMemoryLimit(mebibytes: string | null, noreply: boolean): Request {
  if (mebibytes === null) return answer('ERROR')
  const { min, max } = MEMORY_LIMIT_MIB
  if (Number(mebibytes) < min) {
    return answer(`MEMLIMIT_TOO_SMALL cannot set maxbytes to less than ${min}m`)
  }
  if (Number(mebibytes) > max) {
    return answer('MEMLIMIT_ADJUST_FAILED input value is megabytes not bytes')
  }
  return { kind: 'memoryLimit', limitBytes: Number(mebibytes) * 2 ** 20, noreply }
}
