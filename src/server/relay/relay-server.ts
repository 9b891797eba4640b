/**
 * The target's side of relay.ts: executes the requests of members that are starting. Those members have
 * checked the permissions. The writes of one tunnel keep their order, like those of one connection.
 */

import { type Io, type Stream, type StreamHandler, sleep, type Timer } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { ITEM_SIZE_MAX, isCanonical } from '../../protocol/commands/commands.ts'
import { parseEmpty } from '../../protocol/commands/empty-lines.ts'
import { isFlushRange } from '../../protocol/commands/flush-lines.ts'
import { isRemovalLine } from '../../protocol/commands/removal-lines.ts'
import { cacheScopeOf } from '../keystore/emptying.ts'
import type { ReadsRequest } from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { readerOf } from '../read/reads.ts'
import type { Replica } from '../replica/replica.ts'
import { ClientState, waiterOf } from '../requests/writes.ts'
import { ReadsForOthers } from '../shards/routing/reads-for-others.ts'
import { ENDS, REPORT_MS, type RelayMessage, RelayStream } from './relay-stream.ts'

/** A member whose probe has waited this long for its confirmation no longer offers to serve. */
const UNCONFIRMED_MS = 500
/** Nor does it offer a tunnel that has been silent for this long, which may work in one direction only. */
const UNHEARD_MS = 1_000
/** A tunnel is closed after this much silence. */
const SILENT_MS = 5_000
/** A tunnel is not read while this much is in flight or unsent. Each write counts at least `WRITE_BYTES`. */
const HELD_BYTES_MAX = 8 * MIB
const WRITE_BYTES = 4 * 1024
/** How long a stop waits for the other members to choose another target. */
const DRAIN_MS = 1_000
const DRAIN_POLL_MS = 5
/** By then the leader has heard from a member that has loaded, and has told its followers. */
const JUST_LOADED_MS = 2_000

export interface RelayServerOptions {
  readonly io: Io
  readonly needsLogin: boolean
  readonly clusterId: () => string | null
  /** null unless the replica may serve clients. */
  readonly replica: () => Replica | null
}

export class RelayServer {
  readonly #options: RelayServerOptions
  readonly #tunnels = new Set<ServedTunnel>()
  readonly #justLoaded = new Set<string>()
  #isStopping = false
  #drained: Promise<void> | null = null

  constructor(options: RelayServerOptions) {
    this.#options = options
  }

  accept(stream: Stream): StreamHandler {
    const tunnel: ServedTunnel = new ServedTunnel(stream, this.#options, {
      onLoaded: (id) => this.#noteLoaded(id),
      onClosed: () => this.#tunnels.delete(tunnel),
    })
    this.#tunnels.add(tunnel)
    if (this.#isStopping) stream.destroy()
    return tunnel
  }

  /** Whether that member says that it is loading its data. */
  isLoading(id: string): boolean {
    return [...this.#tunnels].some(({ loadingId }) => loadingId === id)
  }

  /** Whether that member has only just loaded its data, so that the leader may still count it as silent. */
  hasJustLoaded(id: string): boolean {
    return this.#justLoaded.has(id)
  }

  #noteLoaded(id: string): void {
    this.#justLoaded.add(id)
    this.#options.io.timers.after(JUST_LOADED_MS, () => this.#justLoaded.delete(id))
  }

  /** Resolves once the other members have the outcomes of their writes, and send no more. */
  drain(): Promise<void> {
    this.#drained ??= this.#drain()
    return this.#drained
  }

  async #drain(): Promise<void> {
    const { clock, timers } = this.#options.io
    const endMs = clock.monotonicMs() + DRAIN_MS
    this.#isStopping = true
    for (const tunnel of this.#tunnels) tunnel.announceStop()
    while (this.#tunnels.size > 0 && clock.monotonicMs() < endMs) await sleep(timers, DRAIN_POLL_MS)
  }

  close(): void {
    this.#isStopping = true
    for (const tunnel of this.#tunnels) tunnel.onEnd()
  }
}

interface TunnelEvents {
  readonly onLoaded: (id: string) => void
  readonly onClosed: () => void
}

class ServedTunnel implements StreamHandler {
  /** The other member's ID while that member is loading. */
  loadingId: string | null = null
  readonly #options: RelayServerOptions
  readonly #socket: Stream
  readonly #stream: RelayStream
  readonly #events: TunnelEvents
  readonly #client = new ClientState()
  #timer: Timer | null = null
  #inFlightBytes = 0
  #isPaused = false
  #isStopping = false
  /** The result of the last probe, which is a read of no keys. */
  #isConfirmed = false
  /** For how long the present probe has waited; null if there is none. */
  #probedMs: number | null = null

  constructor(socket: Stream, options: RelayServerOptions, events: TunnelEvents) {
    this.#options = options
    this.#socket = socket
    this.#stream = new RelayStream(socket, options.io.timers)
    this.#events = events
    this.#tick()
  }

  onData(chunk: Buffer): void {
    this.#stream.receive(chunk, (message) => this.#handle(message))
    this.#limitInput()
  }

  onDrain(): void {
    this.#limitInput()
  }

  onEnd(): void {
    this.#stream.flush()
    this.#stream.destroy()
  }

  onClose(): void {
    this.#timer?.cancel()
    if (this.loadingId !== null) this.#events.onLoaded(this.loadingId)
    this.#events.onClosed()
  }

  announceStop(): void {
    this.#isStopping = true
    if (this.#options.replica()) this.#report()
    else this.onEnd()
  }

  #tick(): void {
    this.#timer = this.#options.io.timers.after(REPORT_MS, () => this.#tick())
    // A tunnel that waits for this server's own writes is not read.
    if (!this.#isPaused || this.#inFlightBytes === 0) this.#stream.silentCount++
    if (this.#stream.silentCount * REPORT_MS > SILENT_MS) return this.#stream.destroy()
    this.#limitInput()
    if (this.#probedMs === null) return this.#probe()
    this.#probedMs += REPORT_MS
    if (this.#probedMs >= UNCONFIRMED_MS) this.#isConfirmed = false
    this.#report()
  }

  #probe(): void {
    const replica = this.#options.replica()
    if (!replica) return
    const done = (failure: string | null): void => {
      this.#probedMs = null
      this.#isConfirmed = failure === null
      this.#report()
    }
    this.#probedMs = 0
    replica.barrier(readerOf(done, undefined, () => []))
  }

  #report(): void {
    const { needsLogin, clusterId } = this.#options
    const replica = this.#options.replica()
    const cluster = clusterId()
    if (!replica || cluster === null) return
    const { raft, machine } = replica
    const isHeard = this.#stream.silentCount * REPORT_MS <= UNHEARD_MS
    this.#stream.report({
      type: 'targetState',
      cluster,
      term: raft.term,
      isLeader: raft.role === 'leader',
      isServing: this.#isConfirmed && isHeard && !this.#isStopping,
      isStopping: this.#isStopping,
      needsLogin,
      appliedIndex: machine.appliedIndex,
      logTimeMs: Math.floor(raft.logTimeMs),
      itemSizeMax: raft.config.itemSizeMax ?? ITEM_SIZE_MAX,
      cache: cacheScopeOf(raft.config) ?? undefined,
      members: raft.config.members,
    })
  }

  #handle(message: RelayMessage): void {
    switch (message.type) {
      case 'relaying':
        if (this.loadingId !== null && !message.isLoading) this.#events.onLoaded(this.loadingId)
        this.loadingId = message.isLoading ? message.server : null
        break
      case 'reads':
        this.#read(message)
        break
      case 'forward':
        for (const { id, command } of message.requests) this.#write(id, command)
        break
    }
  }

  #read(request: ReadsRequest): void {
    const replica = this.#options.replica()
    if (!replica) return this.onEnd()
    new ReadsForOthers(replica).answer(request, (answer) => {
      this.#stream.send({ type: 'readsResp', ...ENDS, id: request.id, ...answer })
    })
  }

  #write(id: number, command: Buffer): void {
    const replica = this.#options.replica()
    const bytes = Math.max(command.length, WRITE_BYTES)
    const done = (outcome: WriteOutcome): void => {
      this.#inFlightBytes -= bytes
      this.#stream.send({ type: 'forwardResp', ...ENDS, results: [{ id, outcome }] })
      this.#limitInput()
    }
    this.#inFlightBytes += bytes
    if (!replica) return done({ kind: 'notStored', why: 'the member that was asked has stopped' })
    const isFlushStep = isFlushRange(command) && isRemovalLine(command)
    if (!isCanonical(command) && !isFlushStep && !parseEmpty(command))
      return done({ kind: 'notStored', why: 'not a command' })
    // The client may have asked for no reply.
    replica.write(command, { ...waiterOf(this.#client, done), isUnanswered: true })
  }

  #limitInput(): void {
    const isFull = this.#inFlightBytes + this.#socket.bufferedBytes >= HELD_BYTES_MAX
    if (isFull === this.#isPaused) return
    this.#isPaused = isFull
    if (isFull) this.#socket.pause()
    else this.#socket.resume()
  }
}
