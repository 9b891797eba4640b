/** Applies the Raft invariants to every group of a run, and checks every vote that is sent. */
import { Violation } from '../clusters/processes.ts'
import type { Host } from '../environment/host.ts'
import type { Cluster } from '../faults/context.ts'
import { unsealVote } from '../faults/keyring.ts'
import { type CheckedServer, Checkers } from './invariants.ts'
import { Ownership } from './ownership.ts'

/** A vote as sent on the wire. */
interface Vote {
  readonly voter: string
  readonly term: number
  readonly candidate: string
}

export class RaftChecks<S extends CheckedServer> {
  readonly ownership: Ownership
  /** See `SimulationResult`. */
  readonly counts = { entryCount: 0, voteCount: 0, leaseCount: 0, leasedReadCount: 0 }
  /** By default, the larger a store is, the less often its replicas are compared. */
  comparesLargeStoresOften = false
  readonly #servers: readonly S[]
  readonly #defer: (error: unknown) => void
  readonly #onVote: (voter: S) => void
  readonly #groups = new Map<string | null, Checkers>()
  /** The candidates, by group, voter and term. */
  readonly #votes = new Map<string, string>()
  readonly #excluded = new Set<CheckedServer>()
  #isSuspended = false

  /** @param defer Receives the violations that are found inside a server's code. */
  constructor(
    {
      world,
      network,
      servers,
    }: Pick<Cluster, 'world' | 'network'> & { readonly servers: readonly S[] },
    defer: (error: unknown) => void,
    onVote: (voter: S) => void,
  ) {
    this.ownership = new Ownership((line) => world.trace('!', line))
    this.#servers = servers
    this.#defer = defer
    this.#onVote = onVote
    network.onDatagram = (from, bytes) => this.#checkDatagram(from, bytes)
  }

  /** Whether every server is being checked. */
  get isComplete(): boolean {
    return !this.#isSuspended && this.#excluded.size === 0
  }

  /** Stops all checks. After a rollback, terms and indexes are used twice. */
  suspend(): void {
    this.#isSuspended = true
  }

  /** Stops checking one server, whose disk then counts as lost. Call before the disk is replaced. */
  exclude(server: CheckedServer): void {
    this.#excluded.add(server)
  }

  /** Checks all servers again, and forgets the past. The servers that run must share one history. */
  resume(): void {
    this.#isSuspended = false
    this.#excluded.clear()
    this.#groups.clear()
    this.#votes.clear()
  }

  /** Call after each event. */
  check(): void {
    for (const server of this.#servers) {
      const { group, replica } = server
      if (!replica || !this.#isChecked(server)) continue
      const checkers = this.#groups.get(group) ?? this.#addGroup(group)
      checkers.check(server, replica)
    }
  }

  /** Call when the members of each group have applied the same entries. */
  checkConverged(): void {
    for (const checkers of this.#groups.values()) checkers.checkConverged()
  }

  #isChecked(server: CheckedServer): boolean {
    return !this.#isSuspended && !this.#excluded.has(server)
  }

  #addGroup(group: string | null): Checkers {
    const checkers: Checkers = new Checkers(group, {
      servers: this.#servers,
      ownership: this.ownership,
      counts: this.counts,
      comparesLargeStoresOften: this.comparesLargeStoresOften,
      defer: this.#defer,
      isChecked: (server) => this.#isChecked(server) && this.#groups.get(group) === checkers,
    })
    this.#groups.set(group, checkers)
    return checkers
  }

  /** @returns whether the datagram is a vote. */
  #checkDatagram(from: Host, bytes: Uint8Array): boolean {
    const server = this.#servers.find(({ host }) => host.name === from.name)
    const sent = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    const keys = server?.keys
    const vote = voteIn(keys ? unsealVote(sent, keys) : sent)
    // A duplicate's votes count only once it has replaced the original.
    if (!vote || !server) return vote !== null
    if (this.#isChecked(server)) this.#checkVote(server, vote)
    this.#onVote(server)
    return true
  }

  #checkVote({ host, group }: CheckedServer, { voter, term, candidate }: Vote): void {
    const key = `${group} ${voter} ${term}`
    const known = this.#votes.get(key) ?? candidate
    this.#votes.set(key, known)
    this.counts.voteCount++
    if (known === candidate) return
    const what = `${host.name} in term ${term}: for ${known} and for ${candidate}`
    this.#defer(new Violation('one vote a term', what))
  }
}

/** @returns the vote that a datagram grants, or null. */
function voteIn(datagram: Buffer): Vote | null {
  if (!datagram.includes('"type":"vote')) return null
  const { type, from, to, term, granted } = JSON.parse(datagram.toString())
  // A vote request implies that the candidate voted for itself.
  if (type === 'vote') return { voter: from, term, candidate: from }
  return granted === true ? { voter: from, term, candidate: to } : null
}
