/** Parses text protocol replies, and matches them with the keys of their request. */

import type { Operation, Reply } from '../linearizability/model.ts'
import type { HistoryEntry } from '../linearizability/search.ts'

interface Hit {
  readonly key: string
  readonly flags: number
  readonly value: string
  readonly unique: string | undefined
}

/** The reply to one request. */
export interface WireReply {
  /** The last line that is not a value. */
  readonly line: string
  /** The items returned by a retrieval command. */
  readonly hits: readonly Hit[]
  /** The value of a VA reply. */
  readonly value: string | undefined
}

export class ReplyReader {
  #text = ''
  #hits: Hit[] = []

  push(chunk: Buffer): void {
    this.#text += chunk.toString('latin1')
  }

  /** The next raw line, or null if it is incomplete. */
  line(): string | null {
    const end = this.#text.indexOf('\r\n')
    if (end === -1) return null
    const line = this.#text.slice(0, end)
    this.#text = this.#text.slice(end + 2)
    return line
  }

  /** @returns the next reply, or null if it is incomplete. */
  next(): WireReply | null {
    for (;;) {
      const end = this.#text.indexOf('\r\n')
      if (end === -1) return null
      const line = this.#text.slice(0, end)
      const words = line.split(' ')
      const isHit = words[0] === 'VALUE'
      if (!isHit && words[0] !== 'VA') {
        this.#text = this.#text.slice(end + 2)
        return this.#whole(line, undefined)
      }
      const valueEnd = end + 2 + Number(words[isHit ? 3 : 1])
      if (this.#text.length < valueEnd + 2) return null
      const value = this.#text.slice(end + 2, valueEnd)
      this.#text = this.#text.slice(valueEnd + 2)
      if (!isHit) return this.#whole(line, value)
      const [, key = '', flags, , unique] = words
      this.#hits.push({ key, flags: Number(flags), value, unique })
    }
  }

  #whole(line: string, value: string | undefined): WireReply {
    const hits = this.#hits
    this.#hits = []
    return { line, hits, value }
  }
}

/** The valid status words for each command. */
export const STATUSES: Readonly<Record<Operation['kind'], readonly string[]>> = {
  get: ['END'],
  gets: ['END'],
  gat: ['END'],
  gats: ['END'],
  set: ['STORED'],
  add: ['STORED', 'NOT_STORED'],
  replace: ['STORED', 'NOT_STORED'],
  append: ['STORED', 'NOT_STORED'],
  prepend: ['STORED', 'NOT_STORED'],
  cas: ['STORED', 'EXISTS', 'NOT_FOUND'],
  delete: ['DELETED', 'NOT_FOUND'],
  touch: ['TOUCHED', 'NOT_FOUND'],
  incr: ['NOT_FOUND', 'CLIENT_ERROR'],
  decr: ['NOT_FOUND', 'CLIENT_ERROR'],
  flush_all: ['OK'],
  mg: ['VA', 'EN'],
  ms: ['HD', 'NS', 'EX', 'NF'],
  md: ['HD', 'EX', 'NF'],
  ma: ['VA', 'EX', 'NF', 'CLIENT_ERROR'],
}

/** These commands read first, so a failure changed nothing. */
const READS: readonly Operation['kind'][] = ['get', 'gets', 'gat', 'gats', 'mg']

/** `answered`: every entry of the request has its reply. `refused`: it never takes effect. */
export type Outcome = 'answered' | 'refused' | 'unknown' | 'surprise'

export function settle(entries: readonly HistoryEntry[], wire: WireReply, atMs: number): Outcome {
  const [{ operation }] = entries as readonly [HistoryEntry]
  const { line, hits } = wire
  if (line.startsWith('SERVER_ERROR ')) {
    if (line.startsWith('SERVER_ERROR outcome unknown')) return 'unknown'
    const isRead = READS.includes(operation.kind)
    if (!isRead && !/^SERVER_ERROR (not stored|out of )/.test(line)) return 'surprise'
    return entries.length === 1 ? 'refused' : 'unknown' // some keys may have been touched
  }
  const [status = ''] = line.split(' ')
  const isNumber = (operation.kind === 'incr' || operation.kind === 'decr') && /^\d+$/.test(line)
  if (!isNumber && !STATUSES[operation.kind].includes(status)) return 'surprise'
  const asked = entries.map(({ key }) => key)
  const isInOrder = hits.every(({ key }, at) => {
    const before = hits[at - 1]
    return asked.includes(key) && (!before || asked.indexOf(key) > asked.indexOf(before.key))
  })
  if (!isInOrder || (hits.length > 0 && status !== 'END')) return 'surprise'
  for (const entry of entries) {
    entry.endMs = atMs
    const hit = hits.find(({ key }) => key === entry.key)
    entry.reply = hit ? readReply(hit) : lineReply(status, wire)
  }
  return 'answered'
}

function readReply({ flags, value, unique }: Hit): Reply {
  const read = { status: 'VALUE', flags, value: unpadded(value) }
  return unique === undefined ? read : { ...read, unique }
}

function lineReply(status: string, { line, value }: WireReply): Reply {
  if (value === undefined && status !== 'HD') return { status }
  const told: { -readonly [Name in keyof Reply]: Reply[Name] } = { status }
  const flags = line.split(' ').slice(status === 'VA' ? 2 : 1)
  for (const flag of flags) {
    const token = flag.slice(1)
    if (flag[0] === 'c') told.unique = token
    if (flag[0] === 'f') told.flags = Number(token)
    if (flag[0] === 't') told.isMortal = token !== '-1'
  }
  if (value !== undefined) {
    told.value = unpadded(value)
    told.marks = flags.filter((flag) => /^[ZXW]$/.test(flag)).join('')
  }
  return told
}

/** Removes the space padding of a number that became shorter; the model has no padding. */
export function unpadded(value: string): string {
  return /^\d+ +$/.test(value) ? value.trimEnd() : value
}
