/** Invariants checked throughout a run. A checker throws a Violation that starts with its name. */
import { crc32 } from 'node:zlib'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import type { KeystoreItem } from '../../../../src/server/keystore/item.ts'
import {
  KeystoreCorruptError,
  readKeystore,
} from '../../../../src/server/keystore/keystore-file.ts'
import type { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import type { LogEntry } from '../../../../src/server/log/record.ts'
import {
  EMPTY_CONFIG,
  isQuorum,
  isSingleChange,
  voterIds,
} from '../../../../src/server/raft/config.ts'
import { furthest, isUpToDate } from '../../../../src/server/raft/term-runs.ts'
import type { Config, EntryId } from '../../../../src/server/raft/types.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { DATA, type ServerProcess, Violation } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'
import { HolderChecks } from './holders.ts'
import type { Invariant } from './names.ts'
import type { Ownership } from './ownership.ts'

/** Sharded runs have many sessions; a digest per entry would cost a tenth of the run time. */
const DIGEST_EVERY = 4
/** A digest reads all items, so one more entry goes without for each of these amounts. */
const DIGEST_ITEMS = 16
const DIGEST_BYTES = 64 * 1024

type CheckedHost = Pick<Host, 'name' | 'disk' | 'monotonicMs' | 'wallMs' | 'hasOutdatedLease'>

/** What the Raft invariants need to know of a server. */
export interface CheckedServer
  extends Pick<
    ServerProcess,
    'id' | 'group' | 'replica' | 'lostIds' | 'isCorrupt' | 'hasLostFiles' | 'directory' | 'keys'
  > {
  readonly host: CheckedHost
}

interface Committed {
  readonly record: string
  /** Digest of the state after this entry; null if skipped. */
  readonly digest: number | null
  readonly timeMs: number
}

/** What the checkers of a group get from their run; see raft-checks.ts. */
interface Run {
  /** The servers of all shards: one may have been in this shard before its disk was replaced. */
  readonly servers: readonly CheckedServer[]
  readonly ownership: Ownership
  readonly counts: { entryCount: number; leaseCount: number; leasedReadCount: number }
  readonly comparesLargeStoresOften: boolean
  isChecked(server: CheckedServer): boolean
  defer(error: unknown): void
}

/** Checks one Raft group. */
export class Checkers {
  readonly group: string | null
  readonly #run: Run
  readonly #holders: HolderChecks
  readonly #watched = new WeakSet<StateMachine>()
  /** Each server's current or most recent replica. */
  readonly #lastReplicas = new Map<CheckedServer, Replica>()
  readonly #leaders = new Map<number, string>()
  /** By log index. An entry applied on any server must be identical on all, permanently. */
  readonly #committed = new Map<number, Committed>()
  /** Each leader's indexes at the previous event. */
  readonly #leading = new WeakMap<Replica, { configIndex: number; commitIndex: number }>()
  readonly #items = new WeakMap<Replica, StateMachine['items']>()
  #lastConfig: { readonly index: number; readonly config: Config } | null = null
  /** The highest index applied on any server. */
  #appliedIndex = 0

  constructor(group: string | null, run: Run) {
    this.group = group
    this.#run = run
    this.#holders = new HolderChecks(run.counts)
  }

  get #members(): CheckedServer[] {
    return this.#run.servers.filter(
      (server) => server.group === this.group && this.#run.isChecked(server),
    )
  }

  /** Call after each event, for each running member. */
  check(server: CheckedServer, replica: Replica): void {
    const { host } = server
    // Installing a snapshot replaces the state machine.
    if (!this.#watched.has(replica.machine)) {
      this.#watch(server, replica)
      this.#lastReplicas.set(server, replica)
    }
    if (!server.hasLostFiles && !replica.raft.log.needsRepair) server.isCorrupt = false
    if (replica.raft.role === 'leader') {
      this.#checkLeader(server, replica)
      this.#checkProgress(host, replica)
      this.#checkLease(host, replica)
    } else this.#leading.delete(replica)
    if (this.#hasOutdatedLease) this.#holders.forget()
    else this.#holders.check(host, replica)
  }

  // ---------------------------------------------------------------- invariants

  /** A sole voter counts as leader only once its vote for itself is durable. */
  #checkLeader({ host, directory }: CheckedServer, { raft }: Replica): void {
    const known = this.#leaders.get(raft.term)
    if (known === raft.id) return
    if (!host.disk.hasDurably(directory, Buffer.from(`vote ${raft.term} ${raft.id} `))) return
    if (known === undefined) this.#leaders.set(raft.term, raft.id)
    else if (known !== raft.id) {
      fail('one leader a term', `term ${raft.term}: ${known} and ${raft.id} (${host.name})`)
    }
  }

  /**
   * A leader commits by counting only entries of its own term (thesis 3.6.2), and
   * appends a configuration only after the one before it is committed (4.1).
   */
  #checkProgress(host: CheckedHost, replica: Replica): void {
    const { log, term } = replica.raft
    const { commitIndex } = log
    const configIndex = log.config?.index ?? 0
    const before = this.#leading.get(replica)
    if (!before) {
      this.#leading.set(replica, { configIndex, commitIndex })
      return
    }
    if (commitIndex > before.commitIndex && log.termAt(commitIndex) !== term) {
      fail(
        'a leader commits its own',
        `${host.name} in term ${term} commits ${commitIndex} of term ${log.termAt(commitIndex)}`,
      )
    }
    if (configIndex > before.configIndex && before.configIndex > commitIndex) {
      fail(
        'one membership change at a time',
        `${host.name} has configurations at ${before.configIndex} and ${configIndex}, committed ${commitIndex}`,
      )
    }
    before.configIndex = configIndex
    before.commitIndex = commitIndex
  }

  /** Leases promise nothing while a member's clocks are stopped, and for the rest of its lease. */
  get #hasOutdatedLease(): boolean {
    return this.#members.some(({ host }) => host.hasOutdatedLease)
  }

  /** While a lease is valid, no later term has a leader, and local reads are not stale. */
  #checkLease(host: CheckedHost, replica: Replica): void {
    const { raft, machine } = replica
    if (!raft.holdsLease(host.monotonicMs, host.wallMs) || this.#hasOutdatedLease) return
    this.#run.counts.leaseCount++
    for (const { replica: other } of this.#members) {
      if (other?.raft.role !== 'leader' || other.raft.term <= raft.term) continue
      const leaders = `${host.name} in term ${raft.term}, ${other.raft.id} in ${other.raft.term}`
      fail('nobody leads beside a lease', leaders)
    }
    if (replica.canReadNow('keys') && machine.appliedIndex < this.#appliedIndex) {
      const indexes = `${host.name} would read at ${machine.appliedIndex} of ${this.#appliedIndex}`
      fail('a lease serves what is newest', indexes)
    }
  }

  #watch(server: CheckedServer, replica: Replica): void {
    const { host } = server
    const { machine } = replica
    this.#watched.add(machine)
    if ((this.#items.get(replica) ?? machine.items) !== machine.items) {
      fail('a snapshot is loaded into the memory of the old items', host.name)
    }
    this.#items.set(replica, machine.items)
    this.#checkDigest(host, machine)
    this.#watchSnapshots(server)
    this.#appliedIndex = Math.max(this.#appliedIndex, machine.appliedIndex)
    this.#run.ownership.applied(this.group ?? '', machine)
    const apply = machine.apply.bind(machine)
    machine.apply = (entry, onReply, beforeRun) => {
      if (!this.#run.isChecked(server)) return apply(entry, onReply, beforeRun)
      const hasNumbered = entry.memory.subarray(entry.bodyStart, entry.end).includes('once ')
      let lastSequence = machine.appliedSequence
      let isAscending = true
      const checkReply: typeof onReply = (reply, place) => {
        // A duplicate command keeps its original sequence number.
        const isKept = machine.run?.isNew === false || (hasNumbered && place <= lastSequence)
        if (!isKept) {
          isAscending &&= place > lastSequence
          lastSequence = place
        }
        onReply?.(reply, place)
      }
      const reply = apply(entry, checkReply, beforeRun)
      // Defer a violation: the replica would treat an exception as its own failure.
      try {
        if (!isAscending || lastSequence > machine.appliedSequence) {
          fail('every command has its own sequence number', `${host.name}, entry ${entry.index}`)
        }
        this.#applied(host, replica, entry as LogEntry)
      } catch (error) {
        this.#run.defer(error)
      }
      return reply
    }
  }

  /** Checks each snapshot that the server has written, just before it replaces the previous one. */
  #watchSnapshots(server: CheckedServer): void {
    const { host } = server
    const { disk } = host
    disk.onMutation = ({ kind, path }) => {
      if (kind !== 'rename' || !path.endsWith('/keystore') || !this.#run.isChecked(server)) return
      const written = `${path}.tmp`
      // A snapshot from the leader has another name, and is checked once it is loaded.
      if (!disk.files().includes(written)) return
      this.#checkSnapshot(host, disk.bytes(written)).catch(this.#run.defer)
    }
  }

  /** Reads a copy, so that the check does not change the course of a seed. */
  async #checkSnapshot(host: CheckedHost, bytes: Buffer): Promise<void> {
    const disk = new MemoryDisk()
    const path = `${DATA}/keystore`
    await disk.makeDirectory(DATA)
    disk.put(path, bytes)
    const items: [string, KeystoreItem][] = []
    const sessions: [string, string][] = []
    const header = await readKeystore(
      disk,
      path,
      (key, item) => void items.push([key, item]),
      (id, text) => void sessions.push([id, text]),
    ).catch((error) => {
      // A fault may have flipped a bit, or a crash may have left the file incomplete.
      if (error instanceof KeystoreCorruptError) return null
      throw error
    })
    if (header?.clusterId !== this.group) return
    const known = this.#committed.get(header.index)
    if (
      known?.digest != null &&
      known.digest !== digestOfParts(header.flushAtMs, sessions, items)
    ) {
      fail('a snapshot equals the state at its index', `${host.name} at ${header.index}`)
    }
  }

  #applied(host: CheckedHost, replica: Replica, entry: LogEntry): void {
    const { index } = entry
    const record = entry.record.toString('latin1')
    const known = this.#committed.get(index)
    if (known === undefined) {
      // An earlier entry was committed before the checks began, and the logs may have dropped it.
      if (index > this.#appliedIndex) this.#checkCommit(replica, entry)
      const digest = this.#isDigestDue(replica.machine) ? digestOf(replica.machine) : null
      this.#committed.set(index, { record, digest, timeMs: entry.timeMs })
      return
    }
    if (known.record !== record) {
      fail('committed entries never change', `${host.name} applies ${record} after ${known.record}`)
    }
    this.#checkDigest(host, replica.machine)
  }

  #checkCommit(replica: Replica, entry: LogEntry): void {
    this.#appliedIndex = entry.index
    this.#run.counts.entryCount++
    this.#checkDurable(replica, entry)
    this.#checkCompleteness(entry)
    this.#checkTime(entry)
    this.#checkMembership(entry)
    if (entry.config) this.#run.ownership.applied(this.group ?? '', replica.machine)
  }

  #isDigestDue({ config, items, appliedIndex }: StateMachine): boolean {
    const size = Math.floor(items.count / DIGEST_ITEMS + items.bytes / DIGEST_BYTES)
    const interval =
      (config.shard ? DIGEST_EVERY : 1) + (this.#run.comparesLargeStoresOften ? 0 : size)
    return appliedIndex % interval === 0
  }

  #checkDigest(host: CheckedHost, machine: StateMachine): void {
    const known = this.#committed.get(machine.appliedIndex)
    if (known?.digest != null && known.digest !== digestOf(machine)) {
      fail('equal keystores at equal index', `${host.name} at ${machine.appliedIndex}`)
    }
  }

  #checkTime(entry: LogEntry): void {
    const before = this.#committed.get(entry.index - 1)
    if (before && entry.timeMs < before.timeMs) {
      fail('log time never goes back', `entry ${entry.index}: ${before.timeMs} -> ${entry.timeMs}`)
    }
  }

  /** An entry must be durable on a majority of the voters when it is first applied. */
  #checkDurable(replica: Replica, entry: LogEntry): void {
    const holders = new Set<string | null>()
    for (const server of this.#run.servers) {
      const { host, id, lostIds, group } = server
      const isCorrupt = server.isCorrupt || !this.#run.isChecked(server)
      for (const lost of lostIds) holders.add(lost)
      // A recovery gives a server another group, and discards its log.
      const hasLeft = group !== null && group !== this.group
      // Data that was corrupted later was durable when it was acknowledged.
      if (isCorrupt || hasLeft || host.disk.hasDurably(`${server.directory}/groups`, entry.record))
        holders.add(id)
    }
    const isMajority = (config: Config | undefined) => {
      const voters = voterIds(config ?? EMPTY_CONFIG)
      return voters.filter((id) => holders.has(id)).length > voters.length / 2
    }
    // A configuration takes effect when the leader appends it, so any of these may have applied.
    const { log } = replica.raft
    const before = [this.#lastConfig?.config, log.configAt(entry.index), log.config?.config]
    if (before.some(isMajority)) return
    // A server may learn the commit index before the configuration that committed it.
    const leaders = [...this.#lastReplicas.values()].filter(({ raft }) => raft.role === 'leader')
    if (leaders.some(({ raft }) => isMajority(raft.log.config?.config))) return
    const length = log.lastIndex - entry.index
    const between = Array.from({ length }, (_, at) => log.configAt(entry.index + at))
    if (!between.some(isMajority)) {
      const names = [...holders].join(' ') || 'nobody'
      const voters = voterIds(log.config?.config ?? EMPTY_CONFIG).join(' ')
      const what = `${entry.index} applied by ${replica.raft.id}, held by ${names}, voters ${voters}`
      fail('durable on a majority', what)
    }
  }

  /** After a total power loss now, no server that lacks a committed entry could be elected. */
  #checkCompleteness(entry: LogEntry): void {
    const logs = new Map<string, { readonly raft: Replica['raft']; readonly last: EntryId }>()
    for (const [server, { raft }] of this.#lastReplicas) {
      const { log } = raft
      const index = log.stableIndex
      if (!server.lostIds.has(raft.id) && this.#run.isChecked(server)) {
        logs.set(raft.id, { raft, last: { index, term: log.termAt(index) } })
      }
    }
    for (const [id, { raft, last }] of logs) {
      const { log } = raft
      const isHeld = log.termAt(entry.index) === entry.term || log.base.index >= entry.index
      const holds = last.index >= entry.index && isHeld
      const config = log.configAt(last.index)
      // A server cannot campaign until it has durably reached its repair target.
      const needsRepair = !isUpToDate(last, log.repairTarget)
      // A demoted server campaigns until it knows that its demotion is committed.
      const committedConfig = log.configAt(Math.min(last.index, log.commitIndex))
      const mayCampaign = [config, committedConfig].some((each) => voterIds(each).includes(id))
      if (holds || needsRepair || !mayCampaign) continue
      const votesFor = (voter: string) => {
        const their = logs.get(voter)
        return their ? isUpToDate(last, furthest(their.last, their.raft.log.repairTarget)) : false
      }
      if (isQuorum(config, votesFor)) {
        const position = `its log ends at ${last.index} of term ${last.term}`
        fail(
          'nobody without a committed entry can be elected',
          `${id} lacks ${entry.index} of term ${entry.term}, ${position}`,
        )
      }
    }
  }

  #checkMembership(entry: LogEntry): void {
    if (!entry.config) return
    const before = this.#lastConfig
    const [old, next] = [voterIds(before?.config ?? entry.config), voterIds(entry.config)]
    // Counted here too, so that a bug in the product's rule cannot hide itself.
    const changed = [...old, ...next].filter((id) => old.includes(id) !== next.includes(id))
    if (before && (changed.length > 1 || !isSingleChange(before.config, entry.config))) {
      fail('one vote changes at a time', `configurations ${before.index} and ${entry.index}`)
    }
    this.#lastConfig = { index: entry.index, config: entry.config }
  }

  /** After the faults, all replicas must have the same state. */
  checkConverged(): void {
    const digests = this.#members.flatMap(({ replica }) =>
      replica ? [digestOf(replica.machine)] : [],
    )
    if (new Set(digests).size > 1)
      fail('equal keystores at equal index', `${this.group} in the end`)
    for (const { replica, host } of this.#members) {
      if (!replica) continue
      this.#checkDigest(host, replica.machine)
      for (const [key] of replica.machine.items) {
        if (!replica.hasHash(hashOf(key))) fail('one shard has a key', `${host.name}: ${key}`)
      }
    }
  }
}

export function fail(checker: Invariant, what: string): never {
  throw new Violation(checker, what)
}

export function digestOf({ items, flushAtMs, sessions }: StateMachine): number {
  return digestOfParts(flushAtMs, sessions.encoded(), items)
}

function digestOfParts(
  flushAtMs: number,
  sessions: Iterable<readonly [id: string, text: string]>,
  items: Iterable<readonly [key: string, item: KeystoreItem]>,
): number {
  const lines = [`flush at ${flushAtMs}`]
  for (const [id, text] of sessions) lines.push(`session ${id} ${text}`)
  for (const [key, { flags, expiresAtMs, casUnique, marks, value }] of items) {
    lines.push(`${key} ${flags} ${expiresAtMs} ${casUnique} ${marks} ${crc32(value)}`)
  }
  return crc32(lines.sort().join('\n'))
}
