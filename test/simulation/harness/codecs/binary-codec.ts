/**
 * The client side of the binary protocol. A quiet request's success (for a get, its miss) is
 * implied by the reply to a later request, so a noop follows the last one. Replies are translated
 * to their text protocol form for model.ts.
 */
import {
  longWord,
  type ReplyPacket,
  type RequestFields,
  readReplyPacket,
  requestPacket,
  word,
} from '../../../support/protocol/packets.ts'
import type { MetaSet, Operation, Reply } from '../linearizability/model.ts'
import { type Outcome, STATUSES, unpadded } from './replies.ts'
import type { Answer, Codec } from './text-codec.ts'

const QUIET_RATIO = 0.4
const NOOP = 0x0a
/** An incr with this exptime does not create the item. */
const NO_INITIAL = 0xffff_ffff

const STATUS = {
  success: 0,
  notFound: 1,
  exists: 2,
  notStored: 5,
  notNumeric: 6,
  outOfMemory: 0x82,
  outcomeUnknown: 0x84,
  notDone: 0x86,
} as const

/** The normal and the quiet opcode of each command. */
const OPCODES = {
  get: [0x00, 0x09],
  gets: [0x0c, 0x0d],
  set: [0x01, 0x11],
  add: [0x02, 0x12],
  replace: [0x03, 0x13],
  delete: [0x04, 0x14],
  append: [0x0e, 0x19],
  prepend: [0x0f, 0x1a],
  gat: [0x1d, 0x1e],
  gats: [0x23, 0x24],
  flush_all: [0x08, 0x18],
} as const
type Name = keyof typeof OPCODES

const MODES = { S: 'set', E: 'add', R: 'replace', A: 'append', P: 'prepend' } as const

interface Form {
  readonly opcode: number
  /** Absent if the lack of a reply would be ambiguous. */
  readonly quiet?: number
  readonly fields: RequestFields
}

interface Asked {
  readonly opcode: number
  readonly opaque: number
  readonly isQuiet: boolean
  readonly key: string
  /** null: a noop. */
  readonly operation: Operation | null
}

export class BinaryCodec implements Codec {
  readonly name = 'binary'
  readonly takesMany = false
  readonly #random: () => number
  readonly #onSurprise: (what: string) => void
  readonly #asked: Asked[] = []
  #count = 0
  #text = ''

  /** @param onSurprise Called for a reply that matches no request. */
  constructor(random: () => number, onSurprise: (what: string) => void) {
    this.#random = random
    this.#onSurprise = onSurprise
  }

  has(operation: Operation): boolean {
    return formOf(operation) !== null
  }

  ask([key = '']: readonly string[], operation: Operation): string {
    const { opcode, quiet, fields } = formOf(operation) as Form
    const isQuiet = quiet !== undefined && this.#random() < QUIET_RATIO
    const isOnAll = operation.kind === 'flush_all'
    return this.#send(
      { opcode: isQuiet ? quiet : opcode, isQuiet, key: isOnAll ? '' : key, operation },
      fields,
    )
  }

  end(): string {
    if (!this.#asked.at(-1)?.isQuiet) return ''
    return this.#send({ opcode: NOOP, isQuiet: false, key: '', operation: null }, {})
  }

  #send(asked: Omit<Asked, 'opaque'>, fields: RequestFields): string {
    const opaque = ++this.#count
    this.#asked.push({ ...asked, opaque })
    return requestPacket(asked.opcode, { ...fields, key: asked.key, opaque })
  }

  push(chunk: Buffer): void {
    this.#text += chunk.toString('latin1')
  }

  next(): Answer | null {
    for (;;) {
      const next = this.#read()
      if (!next) return null
      const { reply, end } = next
      const asked = this.#asked.shift()
      if (asked?.isQuiet && asked.opaque !== reply.opaque) return silence(asked)
      this.#text = this.#text.slice(end)
      const isItsOwn = asked?.opaque === reply.opaque && asked.opcode === reply.opcode
      if (isItsOwn && asked.operation) return answer(asked, asked.operation, reply)
      if (!isItsOwn || reply.status !== 0) {
        this.#onSurprise(`${JSON.stringify(asked ?? 'nothing')} -> ${JSON.stringify(reply)}`)
        return null
      }
    }
  }

  #read(): ReturnType<typeof readReplyPacket> {
    try {
      return readReplyPacket(this.#text)
    } catch (error) {
      this.#onSurprise(String(error))
      return null
    }
  }
}

/** @returns null if the binary protocol has no such operation. */
function formOf(operation: Operation): Form | null {
  switch (operation.kind) {
    case 'get':
    case 'gets':
    case 'delete':
      return form(operation.kind, {})
    case 'touch': {
      const { exptime } = operation
      return exptime < 0 ? null : { opcode: 0x1c, fields: { extras: word(exptime) } }
    }
    case 'gat':
    case 'gats': {
      const { kind, exptime } = operation
      return exptime < 0 ? null : form(kind, { extras: word(exptime) })
    }
    case 'flush_all':
      return form('flush_all', { extras: word(operation.delay) })
    case 'append':
    case 'prepend':
      return form(operation.kind, { value: operation.value })
    case 'set':
    case 'add':
    case 'replace':
      return storing(operation.kind, operation)
    case 'cas':
      return storing('set', operation, operation.unique)
    case 'ms':
      return metaSet(operation)
    case 'md': {
      const { compare = 0, explicit, isStale, isEmptied } = operation
      const isPlain = !explicit && !isStale && !isEmptied
      return isPlain ? form('delete', { cas: BigInt(compare) }) : null
    }
    case 'incr':
    case 'decr': {
      const extras = longWord(operation.delta) + longWord(0) + word(NO_INITIAL)
      return { opcode: operation.kind === 'incr' ? 0x05 : 0x06, fields: { extras } }
    }
    case 'ma': {
      const { mode, delta, vivify = NO_INITIAL, initial = 0, compare = 0 } = operation
      if (operation.explicit !== undefined || operation.exptime !== undefined) return null
      const extras = longWord(delta) + longWord(initial) + word(vivify)
      return { opcode: mode === 'I' ? 0x05 : 0x06, fields: { extras, cas: BigInt(compare) } }
    }
    case 'mg':
      return null
  }
}

function form(name: Name, fields: RequestFields): Form {
  const [opcode, quiet] = OPCODES[name]
  return { opcode, quiet, fields }
}

function storing(
  name: Name,
  {
    value,
    flags = 0,
    exptime = 0,
  }: { readonly value: string; readonly flags?: number; readonly exptime?: number },
  compare = '0',
): Form | null {
  if (exptime < 0) return null
  return form(name, { value, extras: word(flags) + word(exptime), cas: BigInt(compare) })
}

function metaSet(operation: MetaSet): Form | null {
  const { mode, value, compare, explicit, isStale, isKept, vivify } = operation
  if (explicit !== undefined || isStale || isKept || vivify !== undefined) return null
  if (mode !== 'A' && mode !== 'P') return storing(MODES[mode], operation, compare)
  return form(MODES[mode], { value, cas: BigInt(compare ?? 0) })
}

// ---------------------------------------------------------------- answers

function isGet({ kind }: Operation): boolean {
  return kind === 'get' || kind === 'gets' || kind === 'gat' || kind === 'gats'
}

/** The implied reply to an unanswered quiet request: a miss or a success. */
function silence({ operation }: Asked): Answer {
  const status = isGet(operation as Operation) ? 'END' : successOf(operation as Operation)
  return answered('silence', { status })
}

function answered(heard: string, reply: Reply): Answer {
  return {
    heard,
    settle: ([entry], atMs) => {
      if (!entry) return 'surprise'
      entry.endMs = atMs
      entry.reply = reply
      return 'answered'
    },
  }
}

function answer(asked: Asked, operation: Operation, packet: ReplyPacket): Answer {
  const { status, value, cas } = packet
  const heard = `status ${status}, ${JSON.stringify(value)}, unique ${cas}`
  const as = (outcome: Outcome): Answer => ({ heard, settle: () => outcome })
  switch (status) {
    case STATUS.success: {
      const isOdd = asked.isQuiet && !isGet(operation)
      const reply = isOdd ? null : told(asked, operation, packet)
      return reply ? answered(heard, reply) : as('surprise')
    }
    case STATUS.outcomeUnknown:
      return as('unknown')
    case STATUS.outOfMemory:
    case STATUS.notDone: {
      // These commands read first, so a failure changed nothing.
      const isRead = isGet(operation) || operation.kind === 'touch'
      return as(isRead || /^(not stored|out of )/.test(value) ? 'refused' : 'surprise')
    }
  }
  const line = failureOf(operation, status)
  const isSilent = asked.isQuiet && isGet(operation)
  if (line === null || isSilent || !STATUSES[operation.kind].includes(line)) return as('surprise')
  return answered(heard, { status: line })
}

function successOf(operation: Operation): string {
  switch (operation.kind) {
    case 'delete':
      return 'DELETED'
    case 'flush_all':
      return 'OK'
    case 'touch':
      return 'TOUCHED'
    case 'ms':
    case 'md':
      return 'HD'
    default:
      return 'STORED'
  }
}

/** Decodes a successful reply; null if it does not match the request. */
function told(asked: Asked, operation: Operation, packet: ReplyPacket): Reply | null {
  const { extras, key, value, cas: unique } = packet
  const hasKey = operation.kind === 'gets' || operation.kind === 'gats'
  if (key !== (hasKey ? asked.key : '')) return null
  switch (operation.kind) {
    case 'get':
    case 'gets':
    case 'gat':
    case 'gats':
      if (extras.length !== 4) return null
      return { status: 'VALUE', flags: numberOf(extras), value: unpadded(value), unique }
    case 'incr':
    case 'decr':
      return value.length === 8 ? { status: sumOf(value), unique } : null
    case 'ma':
      return value.length === 8 ? { status: 'VA', value: sumOf(value), unique } : null
    case 'touch':
      // Ignore the unique: its value may never be read, and the search does not track those.
      return extras.length === 4 && value === '' ? { status: 'TOUCHED' } : null
  }
  const status = successOf(operation)
  if (extras !== '' || value !== '') return null
  const isStored = status === 'STORED' || operation.kind === 'ms'
  if (isStored) return { status, unique }
  return unique === '0' ? { status } : null
}

function numberOf(extras: string): number {
  return Buffer.from(extras, 'latin1').readUInt32BE()
}

function sumOf(value: string): string {
  return String(Buffer.from(value, 'latin1').readBigUInt64BE())
}

/** The text protocol's status word for a failure, or null if there is none. */
function failureOf(operation: Operation, status: number): string | null {
  const isComparing = 'compare' in operation && operation.compare !== undefined
  const name = operation.kind === 'ms' ? MODES[operation.mode] : operation.kind
  const isMeta = /^m[sda]$/.test(operation.kind)
  switch (status) {
    case STATUS.notFound:
      if (isGet(operation)) return 'END'
      if (name === 'replace' && !isComparing) return isMeta ? 'NS' : 'NOT_STORED'
      return isMeta ? 'NF' : 'NOT_FOUND'
    case STATUS.exists:
      if (name === 'add') return isMeta ? 'NS' : 'NOT_STORED'
      return isMeta ? 'EX' : 'EXISTS'
    case STATUS.notStored:
      return isMeta ? 'NS' : 'NOT_STORED'
    case STATUS.notNumeric:
      return 'CLIENT_ERROR'
  }
  return null
}
