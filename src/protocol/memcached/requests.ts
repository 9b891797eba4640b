/**
 * Client request types, and the parser for commands without a data block. Pure.
 *
 * Source: memcached's doc/protocol.txt and the behaviour of 1.6.45.
 *
 * A local read is a command of its own, `get-local`, so that it can share a connection with other
 * reads.
 */

import { MIB } from '../bytes.ts'
import { SETTINGS, type SettingName } from '../cluster/settings.ts'
import { TUNNEL_COMMAND } from '../cluster/tunnel.ts'
import {
  canonicalLine,
  fitsCommand,
  KEY_BYTES_MAX,
  type Options,
  parseOptions,
} from '../commands/commands.ts'
import { ALL } from '../commands/flush-lines.ts'
import { REFUSALS, type RefusalName, refusedSet } from '../commands/refused-sets.ts'
import { shardToOpenIn } from '../commands/session-lines.ts'
import { COMMANDS, type Operand } from '../commands/table.ts'
import { canonicalExptime, canonicalUint32, canonicalUint64 } from '../numbers.ts'
import type { Packet } from './binary-replies.ts'
import { CONFIRMERS, type Confirmer } from './client-confirmation.ts'
import { type FollowRequest, parseFollow } from './follow.ts'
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
import { ACCEPT_PROVISIONAL, type ProvisionalScope } from './provisional.ts'
import { FORMAT_ERROR, type ReplyError } from './replies.ts'

/** The emulated memcached version. Client libraries expect three numbers, the first at least 1. */
export const PROTOCOL_VERSION = '1.6.45'

/** Consecutive plain sets, and how each is answered unless it came as a `set` line. */
export interface Sets {
  readonly count: number
  readonly packets?: readonly Packet[]
  readonly metas?: readonly MetaRequest[]
}

export type Request =
  | {
      readonly kind: 'get'
      readonly keys: readonly string[]
      /** The remaining keys of a long line. */
      readonly more?: KeyLine
      readonly withCas: boolean
      /** The keys are those of consecutive single-key gets, and each gets its own `END`. */
      readonly isBatch?: boolean
    }
  /** An extension: reads this server's applied state, which may be stale. */
  | { readonly kind: 'getLocal'; readonly keys: readonly string[]; readonly more?: KeyLine }
  /** Get and touch. */
  | {
      readonly kind: 'gat'
      readonly keys: readonly string[]
      readonly withCas: boolean
      readonly options: Options
    }
  | { readonly kind: 'metaGet'; readonly get: MetaGet }
  | {
      readonly kind: 'metaDebug'
      readonly key: string
      readonly keyText: string
      readonly showsLock: boolean
    }
  | {
      readonly kind: 'write'
      readonly command: Buffer
      readonly noreply: boolean
      readonly meta?: MetaRequest | undefined
      /** The `once` line that makes the write idempotent. */
      readonly once?: Buffer
      /** Set if the command stands for a refused `set`: the reply, whatever the outcome. */
      readonly refusal?: ReplyError
      /** Present for binary protocol clients, here and below. */
      readonly packet?: Packet | undefined
    }
  | ({ readonly kind: 'sets'; readonly commands: Buffer } & Sets)
  /** The client uses the binary protocol: pass these bytes to a `BinaryDecoder`. */
  | { readonly kind: 'binary'; readonly rest: Buffer }
  | { readonly kind: 'packetGet'; readonly packet: Packet }
  /** A read that sets the item's expiry. The reply to a touch omits the value. */
  | { readonly kind: 'packetTouch'; readonly packet: Packet; readonly options: Options }
  | {
      readonly kind: 'stats'
      readonly words: readonly string[]
      /** Restricts key listings to this prefix. */
      readonly prefix?: string
      /** Set for a user who is not an administrator. */
      readonly hidesDirectory?: boolean
      readonly packet?: Packet
    }
  | { readonly kind: 'verbosity'; readonly level: number; readonly noreply: boolean }
  | { readonly kind: 'memoryLimit'; readonly limitBytes: number; readonly noreply: boolean }
  | { readonly kind: 'shutdown'; readonly isValid: boolean; readonly noreply: boolean }
  /** A login, which precedes all other requests. */
  | {
      readonly kind: 'auth'
      readonly user: string
      readonly password: string
      readonly packet?: Packet
    }
  | FollowRequest
  | { readonly kind: 'acceptProvisional'; readonly scope: ProvisionalScope }
  /** See client-confirmation.ts. */
  | { readonly kind: 'confirmReads'; readonly confirmer: Confirmer }
  | { readonly kind: 'term' }
  /** Leads the connection to the member with this peer address. */
  | { readonly kind: 'tunnel'; readonly address: string }
  /** From here to `backup`: cluster commands, which extend memcached's protocol. */
  | { readonly kind: 'cluster'; readonly question: 'get-servers' | 'status' }
  | {
      readonly kind: 'remove'
      readonly server: string
      /** Allows the removal even if it reduces the shard to two voters. */
      readonly isForced?: true
    }
  /** Transfers leadership away from this server. */
  | { readonly kind: 'transferLeadership'; readonly server: string }
  /** Changes a setting of the table in cluster/settings.ts. The word is not validated yet. */
  | { readonly kind: 'setting'; readonly name: SettingName; readonly word: string }
  /** `evict` or `keep` and the new list, or `version` and the version to wait for. */
  | { readonly kind: 'eviction'; readonly words: readonly string[] }
  /** Reassigns a server to another shard. */
  | { readonly kind: 'moveServer'; readonly server: string; readonly shard: number }
  /** Resharding: the target shard count, or `stop` to halt the migration in progress. */
  /** `plan` is the number from an earlier reply, or 0 to be told one. */
  | { readonly kind: 'reshard'; readonly wanted: string; readonly plan: string | undefined }
  /** Refuses all writes for this long, or until the connection closes (write-pause.ts). */
  | { readonly kind: 'pauseWrites'; readonly forMs: number }
  /** The result of a backup (backup-record.ts). */
  | { readonly kind: 'recordBackup'; readonly words: readonly string[] }
  /** `backup export` differs only in the audit trail, and `backup kept` omits the cache. */
  | { readonly kind: 'backup'; readonly isExport: boolean; readonly omitsCache: boolean }
  /** `config get cluster` (discovery.ts). */
  | { readonly kind: 'discovery'; readonly packet?: Packet }
  /** Reply to the preceding requests, then close the connection. */
  | { readonly kind: 'quit' }
  /**
   * Reply with this line and continue. It is empty if `noreply` suppresses it.
   * @param bytes The reply for binary protocol clients, as a latin1 string.
   */
  | {
      readonly kind: 'answer'
      readonly line: string
      readonly bytes?: string
      /** The unverified user of a login that the connection did not need (client/login.ts). */
      readonly claimedUser?: string
    }

/**
 * The first word of an internal `stats` request that lists all keys. It contains a space, so no
 * client can send it with `stats`.
 */
export const DUMPS = { metadump: 'lru_crawler metadump', mgdump: 'lru_crawler mgdump' } as const

export const PAUSE_WRITES = 'pause-writes'

const EXPTIME_ERROR = 'CLIENT_ERROR invalid exptime argument'
const AUTOMOVE_MAX = 2
const MEMORY_LIMIT_MIB = { min: 8, max: 1_000_000_000 } as const

export function answer(line: string): Request {
  return { kind: 'answer', line }
}

/** The request that remains of a `set` whose value is discarded; null if its key has no item. */
export function refusedSetRequest(
  key: string,
  reason: RefusalName,
  framing: { readonly noreply: boolean; readonly packet?: Packet },
): Request | null {
  if (!fitsCommand(key)) return null
  return { kind: 'write', command: refusedSet(key, reason), refusal: REFUSALS[reason], ...framing }
}

/**
 * Parses a command without a data block.
 * @param words The words of the line; at least one.
 * @returns null to close the connection without a reply.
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
    case 'term':
      return { kind: 'term' }
    case TUNNEL_COMMAND:
      return { kind: 'tunnel', address: words[1] ?? '' }
    case ACCEPT_PROVISIONAL:
      return { kind: 'acceptProvisional', scope: words[1] === 'all' ? 'all' : 'fills' }
    case 'confirm-reads': {
      const confirmer = CONFIRMERS.find((each) => each === words[1])
      return confirmer ? { kind: 'confirmReads', confirmer } : answer(FORMAT_ERROR)
    }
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
        kind: 'remove',
        server: words[1] ?? '',
        ...(words[2] === 'anyway' ? { isForced: true } : {}),
      }
    case 'hand-over':
      return { kind: 'transferLeadership', server: words[1] ?? '' }
    case 'eviction':
      return { kind: 'eviction', words: words.slice(1) }
    case 'move-server': {
      const shard = Number(canonicalUint32(words[2] ?? '') ?? Number.NaN)
      return { kind: 'moveServer', server: words[1] ?? '', shard }
    }
    case 'shard-count':
      return { kind: 'reshard', wanted: words[1] ?? '', plan: words[2] }
    case 'follow':
    case 'follow-ack':
    case 'unfollow':
      return parseFollow(words) ?? answer(FORMAT_ERROR)
    case PAUSE_WRITES:
      if (!/^\d{1,5}$/.test(words[1] ?? '')) return answer(FORMAT_ERROR)
      return { kind: 'pauseWrites', forMs: Number(words[1]) }
    case 'record-backup':
      return { kind: 'recordBackup', words: words.slice(1) }
    case 'backup':
      return { kind: 'backup', isExport: words[1] === 'export', omitsCache: words[1] === 'kept' }
    case 'quit':
      return { kind: 'quit' }
    case 'config':
      if (words.join(' ') === 'config get cluster') return { kind: 'discovery' }
  }
  const [first, operand] = COMMANDS.get(words[0] ?? '')?.operands ?? []
  if (first === 'key') return parseWrite(words, operand)
  const setting = SETTINGS.find(({ request }) => request === words[0])
  return setting ? { kind: 'setting', name: setting.name, word: words[1] ?? '' } : parseOther(words)
}

/** `noreply` suppresses even errors. */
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
  const key = flags[0] === 'b' ? decodeBase64(word) : word
  if (key === null) return answer(FORMAT_ERROR)
  return { kind: 'metaDebug', key, keyText: word, showsLock: flags.includes('H') }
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
  const all = words[2] === ALL ? [ALL] : []
  return { kind: 'write', command: canonicalLine('flush_all', exptime, ...all), noreply }
}

/**
 * Parses server-wide and unknown commands. Only these may have leading spaces.
 * @returns null to close the connection without a reply.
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
  return { kind: 'memoryLimit', limitBytes: Number(mebibytes) * MIB, noreply }
}

/** The first keys of a read; none for other requests. */
export function keysToRead(request: Request): readonly string[] {
  switch (request.kind) {
    case 'get':
    case 'getLocal':
    case 'gat':
      return request.keys
    case 'metaGet':
      return [request.get.meta.key]
    case 'metaDebug':
      return [request.key]
    case 'packetGet':
    case 'packetTouch':
      return [request.packet.key]
  }
  return []
}
