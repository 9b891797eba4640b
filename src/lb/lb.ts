/**
 * The load balancer process: the sockets, the timer and the file that the coordinator needs.
 *
 * Servers use UDP (protocol/cluster/balancer.ts). Clients send lines over TCP, and each reply ends
 * with the line `end`:
 *
 *     get-servers    ip:port of the servers to use, according to the policy, or
 *                    `SERVER_ERROR no leader: <why>`
 *     status         one JSON line about the cluster and its members
 *
 * The file `cluster` has one checksummed line per shard, with its ID and bootstrap server. In a
 * sharded cluster it also has the shard count, and a line with the placement of new servers.
 */

import type { ClusterKeys } from '../auth/cluster-keys.ts'
import { PeerTransport } from '../auth/peer-transport.ts'
import { tlsStatusOf } from '../auth/tls-mode.ts'
import {
  type Address,
  addressText,
  asError,
  type DatagramSocket,
  type FileLock,
  type Io,
  isLoopback,
  type LocalEnd,
  type ServerTls,
  type Timer,
} from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { replaceFile } from '../io/replace-file.ts'
import { CONNECTIONS_MAX, type DiscoverPolicy } from '../options/defaults.ts'
import { checkedLine, readCheckedLine } from '../protocol/checked-line.ts'
import {
  type BalancerHttp,
  decodeToBalancer,
  digestOf,
  encodeDatagram,
  expandAck,
  type Report,
  type ToBalancer,
  type ToServer,
} from '../protocol/cluster/balancer.ts'
import { inParts } from '../protocol/cluster/parts.ts'
import { shardOfGroup } from '../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import {
  OLDEST_PEER_PROTOCOL,
  OLDEST_PEER_RELEASE,
  PROTOCOL,
  UPGRADE_ADVICE,
} from '../protocol/cluster/versions.ts'
import type { ClusterRecord } from './bootstrap.ts'
import { type Answer, BalancerClients } from './clients.ts'
import { type Action, type CoordinatorTiming, DEFAULT_COORDINATOR_TIMING } from './coordinator.ts'
import { ShardCoordinators } from './shards.ts'

/** How often the coordinator runs for each heartbeat. */
const TICKS_PER_HEARTBEAT = 2
/** The reason for a missing leader is logged after this time, and whenever the time has doubled. */
const EXPLAIN_AFTER_MS = 5_000

export interface BalancerOptions {
  readonly io: Io
  readonly logger: Logger
  /** The TCP address for clients. */
  readonly client: Address
  /** The UDP address for servers. */
  readonly server: Address
  readonly directory: string
  readonly discover?: DiscoverPolicy
  /** The shard count of a new cluster; 1 by default. An existing cluster keeps its own count. */
  readonly shards?: number
  /** Whether a new cluster has a replication factor of one, and no failover. */
  readonly isSingle?: boolean
  /** See `ClusterStatus`. */
  readonly unusedDataPorts?: readonly number[] | undefined
  readonly settingWarnings?: readonly string[]
  /** Whether the options come from a file, which should agree with the cluster. */
  readonly isUnit?: boolean
  readonly connectionsMax?: number
  readonly tls?: ServerTls | undefined
  /** If absent, datagrams are plaintext, and any process can impersonate a member. */
  readonly keys?: ClusterKeys | undefined
  readonly timing?: CoordinatorTiming
  /** Called when the file can't be written; the process must then exit. */
  readonly onFailure: (error: Error) => void
}

export class Balancer {
  /** This process's HTTP address. Servers receive it, and accept its web page's requests. */
  http: BalancerHttp | undefined
  readonly transport: PeerTransport
  readonly #options: BalancerOptions
  readonly #shards: ShardCoordinators
  readonly #lock: FileLock
  #socket: DatagramSocket | null = null
  #timer: Timer | null = null
  readonly #clients: BalancerClients
  /** The ids of all leaders. */
  #lastLeaders = ''
  #leaderlessSinceMs: number
  #explainAfterMs = EXPLAIN_AFTER_MS
  /** The incarnation ID of the last process that was rejected as a duplicate. */
  #lastCopy: string | undefined
  #isCountLogged = false
  #saving: Promise<void> = Promise.resolve()

  private constructor(options: BalancerOptions, shards: ShardCoordinators, lock: FileLock) {
    this.#options = options
    this.transport = new PeerTransport(options.io, options.logger, options.keys)
    this.#shards = shards
    this.#lock = lock
    this.#leaderlessSinceMs = this.#nowMs
    this.#clients = new BalancerClients({
      io: options.io,
      address: options.client,
      tls: options.tls,
      connectionsMax: options.connectionsMax ?? CONNECTIONS_MAX,
      beginTurn: () => this.#beginTurn(),
    })
  }

  /** @throws Error if the directory is in use, or a port is taken. */
  static async start(options: BalancerOptions): Promise<Balancer> {
    const { io, directory } = options
    await io.disk.makeDirectory(directory)
    // A crash between a rename and its sync leaves a file that is readable but not yet durable.
    await io.disk.syncDirectory(directory)
    const lock = await io.disk.lock(`${directory}/lock`)
    if (!lock) throw new Error(`${directory} is in use by another process`)
    const { records, placed, count } = await loadRecords(options).catch(async (error) => {
      await lock.release()
      throw error
    })
    const shards = new ShardCoordinators({
      nowMs: io.clock.monotonicMs(),
      records,
      placed,
      count: count ?? options.shards ?? 1,
      isSingle: options.isSingle ?? false,
      random: () => io.random.float(),
      createClusterId: () => io.random.hex(8),
      timing: options.timing ?? DEFAULT_COORDINATOR_TIMING,
      directory,
    })
    const balancer = new Balancer(options, shards, lock)
    await balancer.#listen().catch(async (error) => {
      await balancer.stop()
      throw error
    })
    return balancer
  }

  /** The available servers, leaders first. */
  get servers(): readonly Report[] {
    const nowMs = this.#nowMs
    const others = this.#shards.servers(nowMs, 'round-robin')
    return [...new Set([...this.#shards.leaders(nowMs), ...others])]
  }

  /** The same, followed by the other running servers, which serve the web page even in an outage. */
  get liveServers(): readonly Report[] {
    return [...new Set([...this.servers, ...this.#shards.live(this.#nowMs)])]
  }

  /** Why a shard has no leader; null if all have one. */
  get whyNoLeader(): string | null {
    return this.#shards.whyNoLeader(this.#nowMs)
  }

  /** Undefined in an unsharded cluster. */
  get shards(): readonly ShardStatus[] | undefined {
    return this.#shards.status(this.#nowMs).shards
  }

  async stop(): Promise<void> {
    this.#timer?.cancel()
    await this.#clients.stop()
    await this.#socket?.close()
    await this.#lock.release()
  }

  async #listen(): Promise<void> {
    const { server } = this.#options
    await this.#clients.listen()
    this.#socket = await this.transport.bindDatagrams(server, (bytes, from) => {
      const decoded = decodeToBalancer(bytes)
      if (!decoded) return this.transport.dropped.add('foreign', from)
      if (decoded.type !== 'lbAck' && (decoded.server.protocol ?? 0) < OLDEST_PEER_PROTOCOL)
        return this.#refuseOlder(decoded, from)
      const message =
        decoded.type === 'lbAck'
          ? expandAck(decoded, this.#shards.reportOf(decoded.server.id))
          : decoded
      if (message) void this.#run(this.#shards.receive(this.#nowMs, message, from), message, from)
    })
    this.#arm()
  }

  /** The answer makes the older server log the advice too. */
  #refuseOlder(message: ToBalancer, from: Address): void {
    this.transport.dropped.add('tooOld', from)
    if (message.type !== 'register') return
    const refused = `its version is older than ${OLDEST_PEER_RELEASE}: ${UPGRADE_ADVICE}`
    const answer = { cluster: null, servers: [], place: message.place, refused }
    this.#send({ type: 'registered', ...answer }, from, message)
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  #arm(): void {
    const { heartbeatMs } = this.#options.timing ?? DEFAULT_COORDINATOR_TIMING
    this.#timer = this.#options.io.timers.after(heartbeatMs / TICKS_PER_HEARTBEAT, () => {
      this.#arm()
      void this.#run(this.#shards.tick(this.#nowMs))
      this.#announceLeader()
      this.#announceCount()
    })
  }

  /** @param request The datagram that caused the actions, and its source. */
  async #run(actions: readonly Action[], request?: ToBalancer, from?: Address): Promise<void> {
    for (const action of actions) {
      if (action.kind === 'send') {
        this.#send(action.message, action.to, action.to === from ? request : undefined)
      } else {
        // Saves are serialized, because they write the same file.
        this.#saving = this.#saving.then(() => this.#save(action.record))
        await this.#saving
      }
    }
  }

  /** @param request The datagram that the message answers, if any. */
  #send(message: ToServer, to: Address, request: ToBalancer | undefined): void {
    if (message.type === 'campaign') {
      this.#options.logger.info({ to }, 'asking the servers to choose a leader')
    }
    if (message.type !== 'registered') {
      const isQuestion = message.type === 'lbHeartbeat' || message.type === 'status'
      this.#socket?.send(
        encodeDatagram(isQuestion ? { ...message, protocol: PROTOCOL } : message),
        to,
      )
      return
    }
    this.#announceCopy(message)
    const all = message.neighbours
    const isKnown = all && request?.type === 'register' && request.digest === digestOf(all)
    const neighbours = isKnown ? undefined : all
    const bytes = encodeDatagram({ ...message, neighbours, http: this.http, protocol: PROTOCOL })
    for (const datagram of inParts(bytes)) this.#socket?.send(datagram, to)
  }

  async #save(record: ClusterRecord): Promise<void> {
    const { io, directory, logger, onFailure } = this.#options
    const { records, count, placed } = this.#shards
    const shards = count === 1 ? '' : ` ${count}`
    const lines = records.map(({ cluster, formedBy }) => {
      return checkedLine(`cluster ${cluster} ${formedBy ?? '-'}${shards}`)
    })
    try {
      const assignments = [...placed].map(([id, shard]) => ` ${id} ${shard}`)
      if (count > 1) lines.push(checkedLine(`placed${assignments.join('')}`))
      await replaceFile(io.disk, directory, 'cluster', [Buffer.from(lines.join(''))])
    } catch (error) {
      return onFailure(asError(error))
    }
    this.#shards.clusterSaved(record)
    const how = record.formedBy
      ? `server ${record.formedBy} will create it`
      : 'it exists on the servers'
    logger.info({}, `cluster ${record.cluster}: ${how}`)
  }

  #announceLeader(): void {
    const nowMs = this.#nowMs
    const leaders = this.#shards.leaders(nowMs)
    const { logger } = this.#options
    if (leaders.length === this.#shards.count) {
      this.#leaderlessSinceMs = nowMs
      this.#explainAfterMs = EXPLAIN_AFTER_MS
    } else if (nowMs - this.#leaderlessSinceMs >= this.#explainAfterMs) {
      this.#explainAfterMs *= 2
      logger.warn({}, `no leader: ${this.#shards.whyNoLeader(nowMs)}`)
    }
    const ids = leaders.map(({ id }) => id).join()
    if (ids === this.#lastLeaders) return
    const before = this.#lastLeaders.split(',')
    this.#lastLeaders = ids
    for (const { id, term, cip, cport, cluster } of leaders) {
      if (before.includes(id)) continue
      const shard = this.#shards.count === 1 ? '' : ` shard ${shardOfGroup(cluster ?? '')}`
      logger.info(
        { term },
        `server ${id} leads${shard}, ${addressText({ host: cip, port: cport })}`,
      )
    }
    if (leaders.length === 0) logger.warn({}, 'no leader')
  }

  /** Warns once if the cluster's shard count differs from `--shards`. */
  #announceCount(): void {
    if (this.#isCountLogged) return
    for (const warning of this.#countWarnings()) {
      this.#isCountLogged = true
      this.#options.logger.warn({}, warning)
    }
  }

  #countWarnings(): string[] {
    const { shards: wanted } = this.#options
    const { count, records } = this.#shards
    if (wanted === undefined || wanted === count || records.length === 0) return []
    const has = count === 1 ? 'one shard' : `${count} shards`
    return [
      `--shards ${wanted} has no effect: this cluster has ${has}; raftcached shards ${wanted} changes that`,
    ]
  }

  #announceCopy({ copy, refused }: Extract<ToServer, { type: 'registered' }>): void {
    if (copy === undefined || copy === this.#lastCopy) return
    this.#lastCopy = copy
    this.#options.logger.error({}, `refused a server: ${refused}`)
  }

  // ---------------------------------------------------------------- clients

  /** Returns the handler for one turn, which caches the status and the no-leader reply. */
  #beginTurn(): Answer {
    let status: string | null = null
    let noLeader: string | null = null
    return (line, end) => {
      switch (line) {
        case 'get-servers': {
          const servers = this.#serverLines(end)
          if (servers === null) noLeader ??= this.#noLeaderLine()
          return `${servers ?? noLeader}\r\nend\r\n`
        }
        case 'status':
          status ??= `${JSON.stringify(this.status)}\r\nend\r\n`
          return status
        default:
          return 'ERROR unknown command, use get-servers or status\r\nend\r\n'
      }
    }
  }

  get status(): ClusterStatus {
    const { tls, io, unusedDataPorts } = this.#options
    const { settingWarnings: ofStart = [], isUnit } = this.#options
    const settingWarnings = isUnit ? [...ofStart, ...this.#countWarnings()] : ofStart
    const access = tlsStatusOf(tls, io.clock)
    const conditions = this.transport.dropped.senders.conditions(this.#nowMs)
    return {
      ...this.#shards.status(this.#nowMs),
      ...(conditions.length > 0 ? { conditions } : {}),
      gate: this.transport.status,
      access,
      unusedDataPorts,
      ...(settingWarnings.length > 0 && { settingWarnings }),
    }
  }

  /** @returns null if no server is available. */
  #serverLines({ isLocal, localHost }: LocalEnd): string | null {
    const servers = this.#shards.servers(this.#nowMs, this.#options.discover ?? 'leader')
    if (servers.length === 0) return null
    const lines = servers.map(({ cip, cport, sip }) => {
      // A loopback address would lead a remote client to its own machine.
      const machine = isLoopback(sip) ? (localHost ?? cip) : sip
      return addressText({
        host: isLocal === false && isLoopback(cip) ? machine : cip,
        port: cport,
      })
    })
    return lines.join('\r\n')
  }

  #noLeaderLine(): string {
    return `SERVER_ERROR no leader: ${this.#shards.whyNoLeader(this.#nowMs)}`
  }
}

/** The contents of the file; `count` is null if the file does not exist. */
interface Stored {
  readonly records: readonly ClusterRecord[]
  readonly count: number | null
  readonly placed: ReadonlyMap<string, number>
}

async function loadRecords({ io, directory }: BalancerOptions): Promise<Stored> {
  const path = `${directory}/cluster`
  const bytes = await io.disk.readFile(path)
  const records: ClusterRecord[] = []
  const placed = new Map<string, number>()
  if (bytes === null) return { records, placed, count: null }
  let count = 1
  for (const line of bytes.toString('latin1').split(/(?<=\n)/)) {
    const [word, ...words] = readCheckedLine(line)?.split(' ') ?? []
    const [cluster, formedBy, shards = '1'] = words
    if (word === 'placed') {
      for (let at = 0; at < words.length; at += 2)
        placed.set(words[at] ?? '', Number(words[at + 1]))
    } else if (word === 'cluster' && cluster && formedBy) {
      count = Number(shards)
      records.push({ cluster, formedBy: formedBy === '-' ? null : formedBy })
    } else {
      throw new Error(
        `${path} is corrupt; remove it if servers with data are running, which will report the cluster ID`,
      )
    }
  }
  return { records, placed, count }
}
