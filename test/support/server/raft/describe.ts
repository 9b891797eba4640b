/**
 * Formats and parses entries, messages and configurations in a stable text form:
 *
 *     1->2 append term=2 prev=1/1 commit=1 [2/2 noop, 2/3 "x"]
 *
 * An entry ID is `term/index`. A command that ends in `bytes=<n>` reports that size.
 */

import { PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import type { Message } from '../../../../src/server/raft/messages.ts'
import type { Config, Entry, EntryId, Payload } from '../../../../src/server/raft/types.ts'

export interface TestEntry extends Entry {
  /** The payload: `"<command>"`, `noop`, `time` or `config(...)`. */
  readonly text: string
}

const ENTRY_BYTES = 100

export function createEntry(id: EntryId, timeMs: number, payload: Payload): TestEntry {
  const { term, index } = id
  const config = payload.kind === 'config' ? payload.config : undefined
  const text = describePayload(payload)
  const bytes = Number(/ bytes=(\d+)"$/.exec(text)?.[1] ?? ENTRY_BYTES)
  return { term, index, timeMs, bytes, config, text }
}

function describePayload(payload: Payload): string {
  if (payload.kind === 'command') return `"${Buffer.from(payload.command).toString()}"`
  if (payload.kind === 'config') return describeConfig(payload.config)
  return payload.kind
}

/** `config(1 2 3 | 4 floor=3 reads=lease protocol=6)`: voters, then learners. Omits the defaults. */
export function describeConfig({ members, floor, reads, protocol }: Config): string {
  const voters = members.filter(({ voter }) => voter).map(({ id }) => id)
  const learners = members.filter(({ voter }) => !voter).map(({ id }) => id)
  const words = [...voters]
  if (learners.length > 0) words.push('|', ...learners)
  if (floor !== 2) words.push(`floor=${floor}`)
  if (reads) words.push(`reads=${reads}`)
  if (protocol && protocol !== PROTOCOL) words.push(`protocol=${protocol}`)
  return `config(${words.join(' ')})`
}

const CACHE_LEASES = {
  reads: 'cache-lease',
  cacheMode: 'on',
  eviction: { version: 1, evict: ['all'], keep: ['session:'] },
} as const

/** Parses the text between the parentheses. */
export function parseConfig(text: string): Config {
  let floor = 2
  let voter = true
  let others: Partial<Config> = { protocol: PROTOCOL }
  const members: { id: string; voter: boolean }[] = []
  for (const word of text.split(' ').filter((part) => part !== '')) {
    if (word === '|') voter = false
    else if (word === 'reads=lease') others = { ...others, reads: 'lease' }
    else if (word === 'reads=cache-lease') others = { ...others, ...CACHE_LEASES }
    else if (word.startsWith('protocol=')) others = { ...others, protocol: Number(word.slice(9)) }
    else if (word.startsWith('floor=')) floor = Number(word.slice(6))
    else members.push({ id: word, voter })
  }
  const address = { cip: '127.0.0.1', cport: 1, sip: '127.0.0.1', sport: 1 }
  return { members: members.map((member) => ({ ...member, ...address })), floor, ...others }
}

export function describeId({ term, index }: EntryId): string {
  return `${term}/${index}`
}

export function parseId(text: string): EntryId {
  const [term = 0, index = 0] = text.split('/').map(Number)
  return { term, index }
}

export function describeEntry(entry: TestEntry): string {
  return `${describeId(entry)} ${entry.text}`
}

export function describeEntries(entries: readonly TestEntry[]): string {
  return entries.map(describeEntry).join(', ')
}

/** Reads entries such as `2/2 noop, 2/3 "x"`; all get the same log time. */
export function parseEntries(text: string, timeMs: number): TestEntry[] {
  return text
    .split(', ')
    .filter((part) => part !== '')
    .map((part) => {
      const space = part.indexOf(' ')
      const id = parseId(part.slice(0, space))
      return createEntry(id, timeMs, parsePayload(part.slice(space + 1)))
    })
}

function parsePayload(text: string): Payload {
  if (text === 'noop' || text === 'time') return { kind: text }
  if (text.startsWith('config(')) return { kind: 'config', config: parseConfig(text.slice(7, -1)) }
  return { kind: 'command', command: Buffer.from(text.slice(1, -1)) }
}

export function describeMessage(message: Message<TestEntry>): string {
  const { type, from, to, term } = message
  return `${from}->${to} ${type} term=${term} ${describeBody(message)}`.trimEnd()
}

function describeBody(message: Message<TestEntry>): string {
  switch (message.type) {
    case 'preVote':
      return `last=${describeId(message.last)}`
    case 'vote':
      return `last=${describeId(message.last)}${message.handover ? ' handover' : ''}`
    case 'timeoutNow':
      return ''
    case 'quorumLost':
      return `silent=${message.silentMs}`
    case 'preVoteResp':
      return message.granted ? 'granted' : 'refused'
    case 'voteResp':
      return `${message.granted ? 'granted' : 'refused'} wall=${message.wallMs}`
    case 'heartbeat':
    case 'confirm':
      return `commit=${message.commitIndex} round=${message.round}`
    case 'heartbeatResp':
    case 'confirmResp':
      return `round=${message.round}${message.busy ? ` busy=${message.busy}` : ''}`
    case 'append': {
      const { prev, commitIndex, entries } = message
      return `prev=${describeId(prev)} commit=${commitIndex} [${describeEntries(entries)}]`
    }
    case 'appendResp': {
      const { matchIndex, reject } = message
      if (!reject) return `match=${matchIndex}`
      return `match=${matchIndex} reject=${reject.index} hint=${describeId(reject.hint)}`
    }
    case 'readIndex':
      return `id=${message.id}`
    case 'readIndexResp':
      return `id=${message.id} index=${message.index}`
    case 'processed':
      return `index=${message.index}`
    case 'receipt':
    case 'lease':
      return `holder=${message.holder} index=${message.index}`
    default:
      return `holder=${message.holder}`
  }
}

/** Reads what `describeMessage` writes. */
export function parseMessage(text: string, timeMs: number): Message<TestEntry> {
  const [head = '', list = ''] = text.split(' [')
  const [link = '', type = '', ...words] = head.split(' ')
  const [from = '', to = ''] = link.split('->')
  const fields = new Map<string, string>()
  for (const word of words) {
    const [key = '', value = ''] = word.split('=')
    fields.set(key, value)
  }
  const number = (key: string) => Number(fields.get(key) ?? 0)
  const id = (key: string) => parseId(fields.get(key) ?? '0/0')
  const envelope = { from, to, term: number('term') }
  const granted = fields.has('granted')
  switch (type) {
    case 'preVote':
      return { ...envelope, type, last: id('last') }
    case 'vote':
      return { ...envelope, type, last: id('last'), handover: fields.has('handover') }
    case 'timeoutNow':
      return { ...envelope, type }
    case 'quorumLost':
      return { ...envelope, type, silentMs: number('silent') }
    case 'preVoteResp':
      return { ...envelope, type, granted }
    case 'voteResp':
      return { ...envelope, type, granted, wallMs: number('wall') }
    case 'heartbeat':
    case 'confirm':
      return { ...envelope, type, commitIndex: number('commit'), round: number('round') }
    case 'heartbeatResp':
    case 'confirmResp':
      return { ...envelope, type, round: number('round') }
    case 'append': {
      const entries = parseEntries(list.replace(/\]$/, ''), timeMs)
      return { ...envelope, type, prev: id('prev'), commitIndex: number('commit'), entries }
    }
    case 'appendResp': {
      const reject = { index: number('reject'), hint: id('hint') }
      const matchIndex = number('match')
      if (!fields.has('reject')) return { ...envelope, type, matchIndex }
      return { ...envelope, type, matchIndex, reject }
    }
    case 'readIndex':
      return { ...envelope, type, id: number('id') }
    case 'readIndexResp':
      return { ...envelope, type, id: number('id'), index: number('index') }
  }
  throw new Error(`no such message: ${text}`)
}
