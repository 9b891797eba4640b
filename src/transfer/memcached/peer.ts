/** One side of a copy: a memcached server, or this store through any of its servers. */

import type { ClusterAccess } from '../../admin/cluster.ts'
import { fetchRoutedStatus } from '../../admin/fetch-status.ts'
import { ClusterIdentity } from '../../client/cluster/identity.ts'
import { StoreError } from '../../client/errors.ts'
import { LoginError } from '../../client/login.ts'
import { type Address, addressText, type Io, sleep } from '../../io/io.ts'
import { NO_BYTES } from '../../protocol/bytes.ts'
import { needsBase64 } from '../../protocol/commands/commands.ts'
import { errorReplyOf } from '../../protocol/memcached/error-replies.ts'
import { parseStat, type StatLines } from '../../protocol/memcached/stat-lines.ts'
import { compareNumbered } from '../../protocol/words.ts'
import { MemcachedLink, PassingError } from './link.ts'
import { type DumpedItem, listItems } from './listing.ts'
import {
  askMeta,
  askPackets,
  type ItemAnswer,
  type ItemRequest,
  needsPacket,
  shownReply,
} from './requests.ts'
import { type SlabLayout, slabLayoutOf } from './slabs.ts'

/** The first version that accepts keys in base64. */
export const OLDEST_MEMCACHED = '1.6.10'
/** The longest relative time; a larger number is a Unix time. */
const RELATIVE_S_MAX = 30 * 24 * 3_600

const ITEM_OVERHEAD_BYTES = 64
/**
 * Before this version, `md` with a CAS unique never deletes. The item is replaced instead, by CAS, with
 * an expired item.
 */
const CONDITIONAL_DELETE_SINCE = '1.6.13'
/** memcached reads an expiry as a signed 32-bit number, which ends in January 2038. */
const MEMCACHED_EXPIRY_S_MAX = 2 ** 31 - 1
const LISTED_AT_ONCE = 1_000
const CRAWL = { everyMs: 5_000, pollMs: 20, waitMsMax: 300_000 } as const

export interface PeerFacts {
  /** Changes when a memcached restarts or is flushed, or when another cluster answers. */
  readonly identity: string
  readonly itemCount: number
  readonly evictionCount: number
  /** The kept items among those evictions. memcached spares none. */
  readonly keptEvictionCount: number
  readonly flushCount: number
}

const LINK_USES = ['text', 'packets', 'listing'] as const
type LinkUse = (typeof LINK_USES)[number]

export abstract class Peer {
  abstract readonly name: string
  /** Whether a write may choose its item's CAS unique. */
  abstract readonly acceptsUniques: boolean
  protected readonly io: Io
  /** How far the server's clock is ahead of this machine's. */
  aheadS = 0
  /** A larger key and value must not be sent: memcached would remove the key's item, even for an add. */
  itemBytesMax = Number.POSITIVE_INFINITY
  /** The latest expiry that the server accepts, in Unix seconds. */
  expiresSMax = Number.POSITIVE_INFINITY
  /** null unless the server is a memcached that has been checked. */
  slabs: SlabLayout | null = null
  readonly #links = new Map<LinkUse, MemcachedLink>()

  constructor(io: Io) {
    this.io = io
  }

  protected abstract connect(): Promise<MemcachedLink>
  /** Answers the requests whose keys `needsPacket`. */
  protected abstract askLong(requests: readonly ItemRequest[]): Promise<ItemAnswer[]>
  protected abstract identityOf(stats: StatLines): string

  async facts(): Promise<PeerFacts> {
    const stats = await this.stats('')
    this.aheadS = Number(stats.get('time')) - Math.floor(this.io.clock.wallMs() / 1000)
    const [itemCount, evictionCount] = [
      Number(stats.get('curr_items')),
      Number(stats.get('evictions')),
    ]
    const keptEvictionCount = stats.has('store_version')
      ? Number(stats.get('kept_evictions') ?? 0)
      : evictionCount
    return {
      identity: this.identityOf(stats),
      itemCount,
      evictionCount,
      keptEvictionCount,
      flushCount: Number(stats.get('cmd_flush')),
    }
  }

  /** Call it often between listings, which keep memcached from freeing its expired items. */
  async freeExpired(): Promise<void> {}

  /** Opens every connection that the next pass may need. @returns their local ends. */
  async openLinks(): Promise<Address[]> {
    const ends: Address[] = []
    for (const use of LINK_USES) ends.push((await this.link(use)).localAddress)
    return ends
  }

  /** How many connections are open. Those that the server has refused or closed do not count. */
  get linkCount(): number {
    return [...this.#links.values()].filter((link) => !link.hasFailed).length
  }

  async stats(group: string): Promise<StatLines> {
    const link = await this.link('text')
    link.send([`stats ${group}`.trimEnd(), '\r\n'])
    const stats = new Map<string, string>()
    for (let line = await link.line(); line !== 'END'; line = await link.line()) {
      const stat = parseStat(line)
      if (!stat && group === 'settings' && errorReplyOf(line)?.kind === 'unavailable')
        throw new PassingError(`${link.name}: ${shownReply(line)}`)
      if (!stat) throw noStats(link, line)
      stats.set(...stat)
    }
    return stats
  }

  async list(prefixes: readonly string[], onItem: (item: DumpedItem) => void): Promise<void> {
    const link = await this.link('listing')
    await listItems(link, prefixes, onItem).catch((error) => {
      this.abortListing()
      throw error
    })
  }

  /** Like `list`, for these keys alone. None may need a packet. Every item seems just accessed. */
  async listKeys(keys: readonly string[], onItem: (item: DumpedItem) => void): Promise<void> {
    for (let first = 0; first < keys.length; first += LISTED_AT_ONCE) {
      const batch = keys.slice(first, first + LISTED_AT_ONCE)
      // By the server's own clock, so that an expiry is off by less than `SLACK_S`.
      const accessedS = Number((await this.stats('')).get('time'))
      const answers = await this.ask(batch.map((key) => ({ kind: 'inspect', key })))
      for (const [
        at,
        { status, why, casUnique = '0', secondsLeft = -1, valueBytes = 0 },
      ] of answers.entries()) {
        if (why !== undefined)
          throw new PassingError(`${this.name} cannot read an item: ${why}`, 'notRead')
        if (status !== 'done') continue
        const expiresS = secondsLeft === -1 ? -1 : accessedS + secondsLeft
        onItem({ key: batch[at] as string, expiresS, accessedS, casUnique, bytes: valueBytes })
      }
    }
  }

  /** A listing in progress fails for a passing reason. */
  abortListing(): void {
    this.#links.get('listing')?.close()
    this.#links.delete('listing')
  }

  /** @returns an answer for each request. No two may have the same key. */
  async ask(requests: readonly ItemRequest[]): Promise<ItemAnswer[]> {
    const long = requests.filter(({ key }) => needsPacket(key))
    const others = requests.filter(({ key }) => !needsPacket(key))
    const packets = long.length > 0 ? await this.askLong(long) : []
    const lines = others.length > 0 ? await askMeta(await this.link('text'), others) : []
    return requests.map(({ key }) => (needsPacket(key) ? packets : lines).shift() as ItemAnswer)
  }

  /** @param secondsLeft -1 for no expiry. */
  exptimeOf(secondsLeft: number): number {
    if (secondsLeft <= RELATIVE_S_MAX) return Math.max(0, secondsLeft)
    return Math.min(
      this.expiresSMax,
      Math.floor(this.io.clock.wallMs() / 1000) + this.aheadS + secondsLeft,
    )
  }

  /** The next request opens a new connection. */
  close(): void {
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
  }

  protected async link(use: LinkUse): Promise<MemcachedLink> {
    const link = this.#links.get(use) ?? (await this.connect())
    this.#links.set(use, link)
    return link
  }
}

export class MemcachedPeer extends Peer {
  readonly name: string
  readonly acceptsUniques = false
  readonly #address: Address
  #hasConditionalDelete = true
  /** When a crawl was last requested, and whether that may still be running. */
  #crawledMs: number
  #isCrawling = false

  constructor(io: Io, address: Address) {
    super(io)
    this.name = `memcached ${addressText(address)}`
    this.#address = address
    this.expiresSMax = MEMCACHED_EXPIRY_S_MAX
    this.#crawledMs = io.clock.monotonicMs()
  }

  /** @throws StoreError if this server cannot take part in a copy. */
  async check(): Promise<void> {
    const stats = await this.stats('').catch((error) => {
      const hint = 'if it is running and requires SASL or TLS, it cannot be copied'
      throw error instanceof PassingError ? new PassingError(`${error.message}; ${hint}`) : error
    })
    if (stats.has('store_version')) {
      throw new StoreError(
        'invalid',
        `${this.name} is raftcached, not memcached: check the address`,
      )
    }
    const version = stats.get('version') ?? '0'
    const isBefore = (other: string): boolean => compareNumbered(version, other) < 0
    this.#hasConditionalDelete = !isBefore(CONDITIONAL_DELETE_SINCE)
    if (isBefore(OLDEST_MEMCACHED)) {
      const what = `${this.name} has version ${shownReply(version)}`
      throw new StoreError('protocol', `${what}: a copy needs ${OLDEST_MEMCACHED} or later`)
    }
    const settings = await this.stats('settings')
    this.itemBytesMax = Number(settings.get('item_size_max')) - ITEM_OVERHEAD_BYTES
    this.slabs = slabLayoutOf(settings)
    if (settings.get('cas_enabled') === 'no') {
      const what = `${this.name} runs with -C, so it has no CAS uniques`
      throw new StoreError('protocol', `${what}: a copy needs them to notice changes`)
    }
  }

  /**
   * memcached suspends its own crawls for a minute whenever one meets a listing. It would then evict
   * live items instead of freeing expired items, so the copy requests crawls itself.
   */
  override async freeExpired(): Promise<void> {
    const nowMs = this.io.clock.monotonicMs()
    if (nowMs < this.#crawledMs + CRAWL.everyMs) return
    this.#crawledMs = nowMs
    const link = await this.link('text')
    link.send(['lru_crawler crawl all\r\n'])
    if ((await link.line()) === 'OK') this.#isCrawling = true
  }

  /** A listing needs the crawler. */
  override async list(
    prefixes: readonly string[],
    onItem: (item: DumpedItem) => void,
  ): Promise<void> {
    const { clock, timers } = this.io
    while (this.#isCrawling && clock.monotonicMs() < this.#crawledMs + CRAWL.waitMsMax) {
      await sleep(timers, CRAWL.pollMs)
      this.#isCrawling = (await this.stats('')).get('lru_crawler_running') === '1'
    }
    return super.list(prefixes, onItem)
  }

  override ask(requests: readonly ItemRequest[]): Promise<ItemAnswer[]> {
    return super.ask(this.#hasConditionalDelete ? requests : requests.map(withoutConditionalDelete))
  }

  connect(): Promise<MemcachedLink> {
    return MemcachedLink.open(this.io, this.#address, 'memcached')
  }

  protected async askLong(requests: readonly ItemRequest[]): Promise<ItemAnswer[]> {
    return askPackets(await this.link('packets'), requests)
  }

  /** memcached's `time` is its start time plus `uptime`, by one clock. */
  protected identityOf(stats: StatLines): string {
    const startS = Number(stats.get('time')) - Number(stats.get('uptime'))
    return `${stats.get('pid')} ${startS} ${stats.get('cmd_flush')}`
  }
}

export class ClusterPeer extends Peer {
  readonly name = 'the store'
  readonly acceptsUniques = true
  readonly #cluster: ClusterAccess
  readonly #identity: ClusterIdentity
  #id = ''

  constructor(cluster: ClusterAccess) {
    super(cluster.io)
    this.#cluster = cluster
    this.#identity = new ClusterIdentity(cluster.asked)
  }

  /** Every server forwards requests for the keys of other shards. */
  protected async connect(): Promise<MemcachedLink> {
    const { io, servers, asked, whom } = this.#cluster
    const status = await fetchRoutedStatus(io, asked, whom).catch((error: Error) => {
      throw error instanceof LoginError ? error : new PassingError(error.message)
    })
    const why = this.#identity.admit(status, asked[0] as Address)
    const leader = status.members.find(({ id }) => id === status.leader)
    if (why !== null) throw new PassingError(`the ${whom} ${why}`)
    if (!leader) throw new PassingError(`the store has no leader: ${status.whyNoLeader}`)
    this.#id = status.cluster ?? ''
    const address = { host: leader.cip, port: leader.cport }
    return MemcachedLink.open(this.#identity.check(servers), address, 'server')
  }

  /** The store takes any long key verbatim, and has none with a space or a line feed. */
  protected async askLong(requests: readonly ItemRequest[]): Promise<ItemAnswer[]> {
    const possible = requests.filter(({ key }) => !needsBase64(key))
    const answers = await askMeta(await this.link('text'), possible)
    return requests.map(({ key, kind }) => {
      if (!needsBase64(key)) return answers.shift() as ItemAnswer
      const why = 'a key with a space or a line feed may have at most 186 bytes'
      return kind === 'store' ? { status: 'refused', why } : { status: 'missing' }
    })
  }

  protected identityOf(): string {
    return this.#id
  }
}

/** Replaces the item by one that expired in 1970. */
function withoutConditionalDelete(request: ItemRequest): ItemRequest {
  if (request.kind !== 'delete' || !request.casUnique) return request
  return { ...request, kind: 'store', value: NO_BYTES, flags: 0, exptime: RELATIVE_S_MAX + 1 }
}

function noStats(link: MemcachedLink, line: string): StoreError {
  if (!/auth/i.test(line)) {
    return new StoreError(
      'protocol',
      `${link.name} does not answer stats like memcached: ${shownReply(line)}`,
    )
  }
  return new StoreError('login', `${link.name} requires a login, which a copy does not support`)
}
