/**
 * Randomized clients of one server with a low client memory limit. They send requests split
 * anywhere and read replies at random times; finally all send and read everything. Each must be
 * answered in order, with the store's state at that time, and no memory may remain in use.
 */
import { expect, test } from 'vitest'
import type { WriteOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import { seededRandom } from '../../../support/random.ts'
import { type ConnectionHarness, ReplicaStore } from '../../../support/server/memcached/client.ts'
import { Crowd } from '../../../support/server/memcached/crowd.ts'

const SEEDS = process.env.LONG ? 20_000 : 150
const VALUE_MAX = 100_000
const CHUNK = 64 * 1024
/** The memory for all clients. */
const LIMIT = 4 * CHUNK
/** Only a longer request may be refused for want of memory. */
const LONG = 16 * 1024
/** What a connection may hold besides its part: a chunk, and what is not counted. */
const LITTLE = CHUNK + 16 * 1024
/** So much is set aside for the line of a long get. */
const LINE_MAX = 1024 * 1024
const REFUSED = /^SERVER_ERROR out of memory (storing object|reading request)\r\n/
const FAILED = /^SERVER_ERROR (outcome unknown: )?failure\r\n/
const VERSION = { text: 'version\r\n', reply: 'VERSION 1.6.45\r\n' }
const STATS = { text: 'stats conns\r\n', reply: 'STAT 1\r\nSTAT 2\r\nEND\r\n' }

interface Asked {
  readonly text: string
  readonly key?: string
  readonly isSilent?: boolean
  /** The only answer, unless it is a read or was not applied. */
  reply?: string
  /** When it was applied, as an index of the log. */
  index?: number
  /** How much was applied when all of it was sent. */
  sentIndex?: number
}

/** What a key had from one index of the log until another, and the request that wrote it. */
type Version = { from: number; until: number; text: string | null; by: Asked | null }

class Peer {
  readonly client: ConnectionHarness
  /** Requests without a reply. */
  readonly asked: Asked[] = []
  unsent = ''
  replies = ''
  /** It has seen the store as of this index of the log. */
  seen = 0

  constructor(client: ConnectionHarness) {
    this.client = client
  }

  ask(asked: Asked): void {
    this.asked.push(asked)
    this.unsent += asked.text
  }

  send(bytes: number, index: number): void {
    const { client, unsent } = this
    if (client.isDestroyed || client.isPaused || unsent === '') return
    this.unsent = unsent.slice(bytes)
    let left = this.unsent.length
    for (const asked of this.asked.toReversed()) {
      if (left > 0) left -= asked.text.length
      else asked.sentIndex ??= index
    }
    client.receive(unsent.slice(0, bytes))
  }

  take(bytes: number): void {
    const { client } = this
    if (client.isDestroyed || client.bufferedBytes === 0) return
    client.bufferedBytes = Math.max(0, client.bufferedBytes - bytes)
    if (client.bufferedBytes === 0) client.connection.onDrain()
  }
}

/** A store that remembers what was written. */
class Store extends ReplicaStore {
  /** By what is logged for them. */
  readonly asked = new Map<string, Asked>()
  readonly versions = new Map<string, Version[]>()

  override apply(command: Buffer): WriteOutcome {
    const outcome = super.apply(command)
    const by = this.asked.get(this.log.pop() as string)
    if (outcome.kind !== 'applied' || !by) return outcome // a read has changed an item
    by.reply = `${outcome.reply}\r\n`
    by.index = outcome.index
    const [key, from] = [by.key as string, by.index]
    const text = this.get(key)?.value?.toString('latin1') ?? null
    const versions = this.versionsOf(key)
    const last = { ...(versions.pop() as Version), until: from }
    this.versions.set(key, [...versions, last, { from, until: Number.POSITIVE_INFINITY, text, by }])
    return outcome
  }

  versionsOf(key: string): Version[] {
    const none = { from: 0, until: Number.POSITIVE_INFINITY, text: null, by: null }
    return this.versions.get(key) ?? [none]
  }
}

class Greed {
  readonly #random: () => number
  readonly #crowd: Crowd<Store>
  readonly #peers: readonly Peer[]
  #valueCount = 0

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    this.#crowd = new Crowd(LIMIT, new Store())
    this.#peers = Array.from({ length: 2 + this.#below(8) }, () => new Peer(this.#crowd.add()))
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #request(): Asked {
    const kind = this.#below(10)
    const key = `key${this.#below(6)}`
    if (kind === 0) return { ...(this.#below(2) ? VERSION : STATS) }
    if (kind === 1) return { text: `mg ${key} v${this.#below(2) ? ' T1000' : ''}\r\n`, key }
    if (kind < 6) {
      const value = `${++this.#valueCount}.`.padEnd(VALUE_MAX ** this.#random(), 'x')
      const command = `${this.#below(3) ? 'set' : 'add'} ${key} 0 0 ${value.length}\r\n${value}\r\n`
      const isSilent = this.#below(8) === 0
      const text = isSilent ? command.replace('\r', ' noreply\r') : command
      const asked = { text, key, isSilent }
      this.#crowd.store.asked.set(command, asked)
      return asked
    }
    const verb = ['get', 'get', 'gets', 'get-local', 'gat 1000'][this.#below(5)] as string
    const count = verb === 'gat 1000' ? this.#below(70) : 1_000 ** this.#random()
    const others = Array.from({ length: count }, (_, at) => ` nothing-has-this-key-${at}`)
    return { text: `${verb} ${key}${others.join('')}\r\n`, key }
  }

  /** Reads what was written to the clients, and looks at how much they hold. */
  #look(): void {
    let unsent = 0
    for (const peer of this.#peers) {
      peer.replies += peer.client.repliesAtOnce()
      while (peer.replies !== '' && this.#takeReply(peer));
      if (!peer.client.isDestroyed) unsent += peer.client.bufferedBytes
    }
    const most = LIMIT / 2 + this.#peers.length * LITTLE
    if (unsent > most + VALUE_MAX) throw new Error(`replies take ${unsent}`)
    if (this.#crowd.shared.requests.bytes > most + LINE_MAX) throw new Error('requests take much')
  }

  /** @returns false if the next reply is not complete. */
  #takeReply(peer: Peer): boolean {
    const { replies } = peer
    const asked = peer.asked[0] ?? { text: 'nothing' }
    const length = asked.sentIndex === undefined ? null : this.#replyLength(peer, asked)
    if (length === null) throw new Error(`${asked.text.slice(0, 80)}: ${replies.slice(0, 80)}`)
    if (length > replies.length) return false
    peer.seen = Math.max(peer.seen, asked.index ?? 0)
    peer.replies = replies.slice(length)
    peer.asked.shift()
    return true
  }

  /** @returns null if the reply is wrong; more than has come if it is not complete. */
  #replyLength(peer: Peer, asked: Asked): number | null {
    const { text, reply } = asked
    const { replies } = peer
    if (asked.isSilent) return 0
    if (reply) return reply.startsWith(replies.slice(0, reply.length)) ? reply.length : null
    const error = FAILED.exec(replies) ?? (text.length > LONG ? REFUSED.exec(replies) : null)
    return error ? error[0].length : this.#valueLength(peer, asked)
  }

  /** The key of a read had that value after the request, and after all that its client had seen. */
  #valueLength(peer: Peer, { text, key = '', sentIndex = 0 }: Asked): number | null {
    const { replies } = peer
    const [line = '', size] = /^(?:VALUE \S+ 0|VA) (\d+).*\r\n/.exec(replies) ?? []
    const valueEnd = line.length + Number(size ?? 0)
    const last = text.startsWith('mg') ? (size ? '' : 'EN\r\n') : 'END\r\n'
    const end = size ? `\r\n${last}` : last
    if (replies.length < valueEnd + end.length) return Number.POSITIVE_INFINITY
    const value = size ? replies.slice(line.length, valueEnd) : null
    const from = Math.max(peer.seen, sentIndex)
    const version = this.#crowd.store
      .versionsOf(key)
      .find(
        (each) =>
          each.until > from && each.text === value && !peer.asked.includes(each.by as Asked),
      )
    if (!version || !replies.startsWith(end, valueEnd)) return null
    peer.seen = Math.max(from, version.from)
    return valueEnd + end.length
  }

  step(): void {
    const { store } = this.#crowd
    const peer = this.#peers[this.#below(this.#peers.length)] as Peer
    const isGood = this.#below(10) > 0
    const dice = this.#below(100)
    if (dice < 25) for (let more = this.#below(4); more >= 0; more--) peer.ask(this.#request())
    else if (dice < 55) peer.send(isGood ? CHUNK : this.#below(CHUNK), store.machine.appliedIndex)
    else if (dice < 65) peer.take(this.#below(1_000_000))
    else if (dice < 75) store.confirm(isGood ? null : 'failure')
    else if (dice < 85) store.finishWrite(isGood ? undefined : { kind: 'unknown', why: 'failure' })
    else if (dice < 93) this.#crowd.turn()
    else if (dice < 96) peer.client.isReading = !peer.client.isReading
    else if (dice < 98) store.isLeased = !store.isLeased
    else if (dice < 99) this.#crowd.pass(1)
    else peer.client.connection.destroy()
    this.#look()
  }

  /** Everybody sends and takes all. */
  finish(): void {
    const { store, shared } = this.#crowd
    const peers = this.#peers.filter(({ client }) => !client.isDestroyed)
    for (const peer of peers) peer.ask({ ...VERSION })
    for (let round = 1; peers.some(({ asked }) => asked.length > 0); round++) {
      if (round === 3_000) throw new Error('somebody is not answered')
      for (const peer of peers) {
        peer.client.isReading = true
        peer.take(Number.POSITIVE_INFINITY)
        peer.send(CHUNK, store.machine.appliedIndex)
      }
      this.#crowd.settle()
      this.#look()
      if (round % 10 === 0) this.#crowd.pass(1)
    }
    expect([shared.requests.bytes, shared.replies.bytes]).toEqual([0, 0])
    expect(shared.requests.isAnyoneWaiting || shared.replies.isAnyoneWaiting).toBe(false)
    expect(peers.some(({ client }) => client.isPaused || client.isDestroyed)).toBe(false)
  }
}

test('every client is answered in order, and no memory remains in use', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const greed = new Greed(seed)
    try {
      for (let left = 150; left > 0; left--) greed.step()
      greed.finish()
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error })
    }
  }
})
