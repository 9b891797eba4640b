/** One side of a copy: a memcached server, or this store through any of its servers. */

import type { ClusterAccess } from '../../admin/cluster.ts'
import { fetchRoutedStatus } from '../../admin/fetch-status.ts'
import { ClusterIdentity } from '../../client/cluster/identity.ts'
import { StoreError } from '../../client/errors.ts'
import { LoginError } from '../../client/login.ts'
import { type Address, addressText, type Io } from '../../io/io.ts'
import { needsBase64 } from '../../protocol/commands/commands.ts'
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

/** The first version that accepts keys in base64. */
export const OLDEST_MEMCACHED = '1.6.10'
/** The longest relative time; a larger number is a Unix time. */
const RELATIVE_S_MAX = 30 * 24 * 3_600

const ITEM_OVERHEAD_BYTES = 64

export type StatLines = ReadonlyMap<string, string>

export interface PeerFacts {
  /** Changes when a memcached restarts or is flushed, or when another cluster answers. */
  readonly identity: string
  readonly itemCount: number
  readonly evictionCount: number
}

type LinkUse = 'text' | 'packets'

export abstract class Peer {
  abstract readonly name: string
  /** Whether a write may choose its item's CAS unique. */
  abstract readonly acceptsUniques: boolean
  protected readonly io: Io
  /** How far the server's clock is ahead of this machine's. */
  aheadS = 0
  /** A larger key and value must not be sent: memcached would remove the key's item, even for an add. */
  itemBytesMax = Number.POSITIVE_INFINITY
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
    return { identity: this.identityOf(stats), itemCount, evictionCount }
  }

  async stats(group: string): Promise<StatLines> {
    const link = await this.link('text')
    link.send([`stats ${group}`.trimEnd(), '\r\n'])
    const stats = new Map<string, string>()
    for (let line = await link.line(); line !== 'END'; line = await link.line()) {
      const [, name, value = ''] = /^STAT (\S+) (.*)$/.exec(line) ?? []
      if (name === undefined) throw noStats(link, line)
      stats.set(name, value)
    }
    return stats
  }

  async list(prefixes: readonly string[], onItem: (item: DumpedItem) => void): Promise<void> {
    const link = await this.connect()
    await listItems(link, prefixes, onItem).finally(() => link.close())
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
    return Math.floor(this.io.clock.wallMs() / 1000) + this.aheadS + secondsLeft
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

  constructor(io: Io, address: Address) {
    super(io)
    this.name = `memcached ${addressText(address)}`
    this.#address = address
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
    if (version.localeCompare(OLDEST_MEMCACHED, 'en', { numeric: true }) < 0) {
      const what = `${this.name} has version ${shownReply(version)}`
      throw new StoreError('protocol', `${what}: a copy needs ${OLDEST_MEMCACHED} or later`)
    }
    const settings = await this.stats('settings')
    this.itemBytesMax = Number(settings.get('item_size_max')) - ITEM_OVERHEAD_BYTES
    if (settings.get('cas_enabled') === 'no') {
      const what = `${this.name} runs with -C, so it has no CAS uniques`
      throw new StoreError('protocol', `${what}: a copy needs them to notice changes`)
    }
  }

  protected connect(): Promise<MemcachedLink> {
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

function noStats(link: MemcachedLink, line: string): StoreError {
  if (!/auth/i.test(line)) {
    return new StoreError(
      'protocol',
      `${link.name} does not answer stats like memcached: ${shownReply(line)}`,
    )
  }
  return new StoreError('login', `${link.name} requires a login, which a copy does not support`)
}
