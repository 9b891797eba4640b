/**
 * The operations for requests of the text and meta protocols. `noreply` and the flag `q` are not
 * passed on, because a link needs a reply to every request; the proxy suppresses the reply instead.
 */

import { Loan } from '../protocol/buffer-pool.ts'
import { LF } from '../protocol/bytes.ts'
import { hashOfCommand } from '../protocol/commands/command-shard.ts'
import { keyWord } from '../protocol/commands/commands.ts'
import { REFUSED_FLAG } from '../protocol/commands/refused-sets.ts'
import { hashOf } from '../protocol/key-hash.ts'
import { errorReplyOf, OUTCOME_UNKNOWN } from '../protocol/memcached/error-replies.ts'
import { type MetaGet, type MetaRequest, PEEK_FLAG } from '../protocol/memcached/meta.ts'
import type { Keys } from '../server/memcached/keys.ts'
import type { Reply } from '../server/memcached/slots.ts'
import { type Data, joined, Operation } from './operation.ts'

const END = 'END\r\n'
/** The maximum number of keys in one `get` to a server. */
const PART_KEYS = 100
/** Shorter data blocks are kept as strings, which are cheaper to join and to write. */
const BODY_BYTES_MIN = 4 * 1024

/** Appends bytes to an operation's request. They are copied, because decoders reuse their memory. */
export function withBytes(operation: Operation, bytes: Buffer): Operation {
  operation.bytes += bytes.length
  if (bytes.length < BODY_BYTES_MIN) operation.text += bytes.toString('latin1')
  else operation.body = Loan.join([bytes])
  return operation
}

export function asLoggedRead(operation: Operation): Operation {
  operation.kind = 'loggedRead'
  return operation
}

/** The data block of a canonical command, with its line ending; empty if it has none. */
export function blockOf(command: Buffer): Buffer {
  return command.subarray(command.indexOf(LF) + 1)
}

class Unanswered extends Operation {
  override encode(): Reply {
    return ''
  }
}

/** @param command A canonical command without options, which is valid in the text protocol too. */
export function classicWrite(command: Buffer, noreply: boolean): Operation {
  const hash = hashOfCommand(command)
  const write = noreply ? new Unanswered('', hash, 'write') : new Operation('', hash, 'write')
  withBytes(write, command)
  // The server would take this key for the option, and not reply.
  if (write.text === 'delete noreply\r\n') write.text = 'delete noreply 0\r\n'
  return write
}

/** Removes the old value of a `set` that the proxy has refused. The reply is that refusal. */
export class RefusedSet extends Operation {
  readonly #reply: string

  constructor(key: string, reply: string) {
    const [word, isEncoded] = keyWord(key)
    super(`md ${word}${isEncoded ? ' b' : ''} C0 ${REFUSED_FLAG}\r\n`, hashOf(key), 'write')
    this.#reply = reply
  }

  override encode(): Reply {
    return this.#reply
  }
}

// ---------------------------------------------------------------- get, gat

/** What the parts of one request share. */
export interface Retrieval {
  /** The words before the keys. */
  readonly verb: string
  /** The error line of the first part that failed. */
  failure: string | null
}

export class SingleGet extends Operation {
  constructor(verb: string, key: string) {
    super(`${verb} ${key}\r\n`, hashOf(key), 'read')
  }

  override encode(line: string): Reply {
    return line === 'END' ? joined(this.data, END) : `${line}\r\n`
  }
}

/** Consecutive keys of one request that belong to one shard. */
class Part extends Operation {
  readonly #retrieval: Retrieval
  readonly #isLast: boolean
  #keys: readonly string[]

  constructor(retrieval: Retrieval, keys: readonly string[], isLast: boolean) {
    super(`${retrieval.verb} ${keys.join(' ')}\r\n`, hashOf(keys[0] as string), 'read')
    this.#retrieval = retrieval
    this.#isLast = isLast
    this.#keys = keys
    this.keyCount = keys.length
    this.bytes *= 2 // the keys are kept too
  }

  override get isObsolete(): boolean {
    return this.#retrieval.failure !== null
  }

  override split(): Operation[] {
    const parts = this.#keys.map((key) => new Part(this.#retrieval, [key], false))
    const { text, hash } = parts.pop() as Part
    Object.assign(this, { text, hash, keyCount: 1 })
    this.#keys = this.#keys.slice(-1)
    return parts
  }

  override encode(line: string): Reply {
    const retrieval = this.#retrieval
    if (line !== 'END') retrieval.failure ??= this.isWrite ? partlyTouched(line) : line
    if (retrieval.failure !== null) return this.#isLast ? `${retrieval.failure}\r\n` : ''
    return this.#isLast ? joined(this.data, END) : this.data
  }
}

/** A request that may have been applied in part must not be reported as not stored. */
function partlyTouched(line: string): string {
  const error = errorReplyOf(line)
  if (!error || error.isClientError || error.kind === 'unknown') return line
  return `${OUTCOME_UNKNOWN}: not all keys were touched: ${error.message}`
}

/**
 * The parts of a `get` with several keys, created as they are needed.
 * @param endsLine Whether these are the last keys of the retrieval.
 */
export function* getParts(
  retrieval: Retrieval,
  keys: Keys,
  endsLine: boolean,
  shardOf: (hash: number) => number,
): Generator<Operation, void> {
  while (keys.next !== undefined) {
    const shard = shardOf(hashOf(keys.next))
    const part: string[] = []
    do {
      part.push(keys.next)
      keys.advance()
    } while (part.length < PART_KEYS && keys.next && shardOf(hashOf(keys.next)) === shard)
    yield new Part(retrieval, part, endsLine && keys.next === undefined)
  }
}

/** A `gat` is one write per key. @param verb Includes the exptime. */
export function* gatParts(verb: string, keys: readonly string[]): Generator<Operation, void> {
  if (keys.length === 1) return yield asLoggedRead(new SingleGet(verb, keys[0] as string))
  const retrieval = { verb, failure: null }
  for (const [at, key] of keys.entries()) {
    yield asLoggedRead(new Part(retrieval, [key], at === keys.length - 1))
  }
}

// ---------------------------------------------------------------- meta commands

/** The request line without its line ending, and without the flags `q`, `P` and `L`. */
function metaLine({ code, keyText, flags, valueBytes }: MetaRequest): string {
  const [key] = keyText.split(' ')
  const kept = flags.filter((flag) => !'qPL'.includes(flag.charAt(0)))
  return [code, key, ...(code === 'ms' ? [valueBytes] : []), ...kept].join(' ')
}

/**
 * It is sent as a read first. Only if it would change the item is it numbered and logged. Any `mg` may
 * change its item, because the first reader of a stale item wins the right to refresh it.
 */
export class MetaRead extends Operation {
  readonly #get: MetaGet

  constructor(get: MetaGet) {
    super(`${metaLine(get.meta)} ${PEEK_FLAG}\r\n`, hashOf(get.meta.key), 'read')
    this.#get = get
  }

  /** Every meta get has the `win` option, which matters only for a stale item. */
  override get mayChange(): boolean {
    return this.#get.options.size > 1
  }

  override becomeWrite(): void {
    this.text = `${metaLine(this.#get.meta)}\r\n`
    asLoggedRead(this)
  }

  override encode(line: string): Reply {
    return this.#get.meta.isQuiet && line.startsWith('EN') ? '' : metaReply(line, this.data)
  }
}

class MetaWrite extends Operation {
  readonly #isQuiet: boolean

  constructor(meta: MetaRequest) {
    super(`${metaLine(meta)}\r\n`, hashOf(meta.key), 'write')
    this.#isQuiet = meta.isQuiet
  }

  override encode(line: string): Reply {
    return this.#isQuiet && /^(HD|VA)/.test(line) ? '' : metaReply(line, this.data)
  }
}

export function metaWrite(meta: MetaRequest, command: Buffer): Operation {
  return withBytes(new MetaWrite(meta), blockOf(command))
}

function metaReply(line: string, data: Data): Reply {
  return typeof data === 'string' ? `${line}\r\n${data}` : [`${line}\r\n`, ...data]
}
