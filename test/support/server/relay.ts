/** The ends of relay tunnels without a network: a test plays one end, and controls the time. */
import type { Address, Stream, StreamHandler } from '../../../src/io/io.ts'
import type { WriteOutcome } from '../../../src/server/peers/peer-outcomes.ts'
import { MemberRelay, type MemberRelayOptions } from '../../../src/server/relay/relay.ts'
import {
  ENDS,
  REPORT_MS,
  type RelayMessage,
  RelayStream,
  type TargetState,
} from '../../../src/server/relay/relay-stream.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { ManualTimers } from '../io/manual-timers.ts'

export const REQUEST_TIMEOUT_MS = 3_000
export const STORED: WriteOutcome = { kind: 'applied', reply: 'STORED', index: 1 }

export function memberNamed(id: string, voter = true): TargetState['members'][number] {
  return { id, voter, sip: id, sport: 6001, cip: id, cport: 11211 }
}

export const MEMBERS = ['own', 'a', 'b'].map((id) => memberNamed(id))

const SERVING: TargetState = {
  cluster: 'c',
  term: 1,
  isLeader: false,
  isServing: true,
  isStopping: false,
  needsLogin: false,
  appliedIndex: 100,
  logTimeMs: 0,
  itemSizeMax: 1,
  members: MEMBERS,
}

/** The test's end of a tunnel. */
export class FarEnd {
  readonly received: RelayMessage[] = []
  /** The stream of the code under test, and that code's handler. */
  readonly socket: Stream
  handler: StreamHandler | null = null
  bufferedBytes = 0
  isPaused = false
  isDestroyed = false
  readonly #time: ManualTimers
  readonly #stream: RelayStream

  constructor(time: ManualTimers) {
    const deliver = (chunks: Buffer[]) => this.handler?.onData(Buffer.concat(chunks))
    const end = this
    this.#time = time
    this.#stream = new RelayStream({ writeAll: deliver } as never, time)
    this.socket = {
      get bufferedBytes() {
        return end.bufferedBytes
      },
      write: () => true,
      writeAll: (chunks: Buffer[]) => {
        if (this.isDestroyed) return
        this.#stream.receive(Buffer.concat(chunks), (message) => this.received.push(message))
      },
      pause: () => Object.assign(this, { isPaused: true }),
      resume: () => Object.assign(this, { isPaused: false }),
      destroy: () => this.close(),
    } as never
  }

  close(): void {
    if (!this.isDestroyed) this.#time.soon(() => this.handler?.onClose(null))
    this.isDestroyed = true
  }

  send(message: RelayMessage): void {
    if (message.type === 'targetState' || message.type === 'relaying') this.#stream.report(message)
    else this.#stream.send(message)
    this.#time.pass()
  }

  all<T extends RelayMessage['type']>(type: T): Extract<RelayMessage, { type: T }>[] {
    this.#time.pass()
    return this.received.filter((message) => message.type === type) as never
  }
}

/** A member to which the starting member has a tunnel. */
export class FakeTarget extends FarEnd {
  /** It is repeated in each interval; null while the member is silent. */
  state: TargetState | null = null

  report(changes: Partial<TargetState> = {}): void {
    this.state = { ...SERVING, ...this.state, ...changes }
    this.send({ type: 'targetState', ...this.state })
  }

  /** Answers the tunnel's write with this number, counted from 0. */
  answerWrite(id: number, outcome: WriteOutcome = STORED): void {
    this.send({ type: 'forwardResp', ...ENDS, results: [{ id, outcome }] })
  }
}

/** The member `own`, whose token names `a` and `b`. */
export class StartingMember {
  readonly time = new ManualTimers()
  readonly relay: MemberRelay
  /** The hosts to which it has connected, in order. */
  readonly dialed: string[] = []
  replica: object | null = null
  changeCount = 0
  readonly #targets = new Map<string, FakeTarget>()

  constructor() {
    const connect = ({ host }: Address, handler: StreamHandler): Stream => {
      const target = Object.assign(new FakeTarget(this.time), { handler })
      this.dialed.push(host)
      this.#targets.set(host, target)
      return target.socket
    }
    const options: MemberRelayOptions = {
      io: { clock: this.time.clock, timers: this.time } as never,
      logger: { info: () => {}, warn: () => {}, error: () => {} },
      transport: { connect } as never,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      own: () => ({ id: 'own', origin: 'c', cluster: 'c', term: 1, isAdmitted: true }),
      isLoading: () => this.replica === null,
      replica: () => this.replica as never,
      onChange: () => this.changeCount++,
      onTimeout: () => {},
    }
    this.relay = new MemberRelay(options)
    for (const host of ['a', 'b']) this.relay.addCandidate({ host, port: 6001 })
  }

  /** The far end of the latest tunnel to that host. */
  at(host: string): FakeTarget {
    return this.#targets.get(host) as FakeTarget
  }

  /** @param ms A multiple of `REPORT_MS`. */
  pass(ms: number): void {
    for (let leftMs = ms; leftMs > 0; leftMs -= REPORT_MS) {
      this.time.pass(REPORT_MS)
      for (const target of this.#targets.values())
        if (target.state && !target.isDestroyed) target.report()
    }
  }

  /** @returns a list that will receive the outcome. */
  write(client: ClientState = new ClientState()): WriteOutcome[] {
    const outcomes: WriteOutcome[] = []
    const waiter = waiterOf(client, (outcome) => void outcomes.push(outcome))
    this.relay.write(Buffer.from('delete k\r\n'), waiter)
    return outcomes
  }
}
