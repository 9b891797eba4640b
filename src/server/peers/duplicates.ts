/**
 * Finds out when two processes use one id, because a data directory was copied and both were
 * started. Pure. In: what processes say and ask, and when. Out: which of them counts, and which has
 * to stop.
 *
 * A process that has ended never opens a stream again. So if it opens one after another process of
 * its id has done so, and again, both are alive, and the later one has to go. Once is not enough,
 * as a stream may arrive late.
 *
 * A server that knows that its directory was copied asks the others before it takes part
 * (confirmation.ts). They listen for a while whether another process speaks under that id. Once
 * none of them has heard one, the process that asked is confirmed: it has "settled". From then on
 * all that have settled earlier, or never, do not count.
 */
import type { ServerId } from '../raft/types.ts'

/**
 * This many returns show that two processes are alive. Streams of one that has ended may arrive
 * late, but not so many in turn with another's.
 */
const RETURNS_MAX = 3
/** How many processes of one id are remembered. */
const LIVES_MAX = 4
/** How many ids are remembered: more than a cluster has. */
const IDS_MAX = 64

/** `listening`: it is not certain yet, ask again. */
export const VERDICTS = ['listening', 'alone', 'another'] as const
export type Verdict = (typeof VERDICTS)[number]

/** What a process says of itself. */
export interface Greeting {
  readonly life: string
  /** The number of the stream that it opens; null for a datagram. */
  readonly stream: number | null
  /** When its directory was confirmed (place.ts). */
  readonly settledMs: number
}

export interface Welcome {
  /** If false, nothing that the process says counts. */
  readonly isWelcome: boolean
  /** The process that has to stop: this one, or another. */
  readonly stop: string | null
}

interface Life {
  readonly life: string
  /** The newest stream it has opened. */
  stream: number
}

interface Asker {
  readonly life: string
  readonly sinceMs: number
  askedMs: number
  /** When another process was heard first since then, and last. */
  firstMs: number | null
  lastMs: number | null
}

interface Known {
  settledMs: number
  /** In the order in which they came. */
  lives: Life[]
  /** The process that opened a stream last. */
  speaking: string
  /** How often an earlier process opened a stream after a later one. */
  returnCount: number
  askers: Asker[]
}

export class Twins {
  /** Called when `settlements` has changed. */
  onSettled: () => void = () => {}
  readonly #electionTimeoutMs: number
  readonly #known = new Map<ServerId, Known>()
  #askerCount = 0

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs
  }

  /** A process opens a stream, or says where it is. */
  greet(id: ServerId, { life, stream, settledMs }: Greeting): Welcome {
    const known = this.#of(id)
    if (settledMs < known.settledMs) return { isWelcome: false, stop: life }
    if (settledMs > known.settledMs) this.settled(id, settledMs)
    const { lives } = known
    const found = lives.find((each) => each.life === life)
    if (!found) {
      lives.push({ life, stream: stream ?? 0 })
      if (lives.length > LIVES_MAX) lives.shift()
      known.speaking = life
      known.returnCount = 0
      return { isWelcome: true, stop: null }
    }
    if (stream !== null) {
      if (stream <= found.stream) return { isWelcome: false, stop: null } // it came late
      found.stream = stream
    }
    const isLast = lives.at(-1) === found
    if (!isLast && known.speaking !== life) known.returnCount++
    known.speaking = life
    const areTwo = known.returnCount >= RETURNS_MAX
    return { isWelcome: !areTwo || !isLast, stop: areTwo ? (lives.at(-1)?.life ?? null) : null }
  }

  /** Whether what a datagram says counts. */
  isCurrent(id: ServerId, settledMs: number): boolean {
    const known = this.#known.get(id)
    if (known && settledMs < known.settledMs) return false
    if (settledMs > (known?.settledMs ?? 0)) this.settled(id, settledMs)
    return true
  }

  settledMs(id: ServerId): number {
    return this.#known.get(id)?.settledMs ?? 0
  }

  /** From now on the process that settled at this time is that server. */
  settled(id: ServerId, settledMs: number): void {
    const known = this.#of(id)
    if (settledMs <= known.settledMs) return
    known.settledMs = settledMs
    known.lives = []
    known.returnCount = 0
    this.#askerCount -= known.askers.length
    known.askers = []
    this.onSettled()
  }

  /** The servers of which a process has settled, and when. */
  get settlements(): (readonly [ServerId, number])[] {
    return [...this.#known].flatMap(([id, { settledMs }]) => {
      return settledMs > 0 ? [[id, settledMs] as const] : []
    })
  }

  /** Whether any process is asking; otherwise `heard` need not be called. */
  get isAsked(): boolean {
    return this.#askerCount > 0
  }

  /** A process of this id said something, and it was no question. */
  heard(id: ServerId, nowMs: number): void {
    for (const asker of this.#known.get(id)?.askers ?? []) hear(asker, nowMs)
  }

  /** A process asks whether there is another one of its id. */
  asked(id: ServerId, life: string, nowMs: number): Verdict {
    const known = this.#of(id)
    this.#askerCount -= known.askers.length
    known.askers = known.askers.filter(({ askedMs }) => nowMs - askedMs < this.#forgetMs)
    let asker = known.askers.find((each) => each.life === life)
    if (!asker) {
      asker = { life, sinceMs: nowMs, askedMs: nowMs, firstMs: null, lastMs: null }
      known.askers.push(asker)
      if (known.askers.length > LIVES_MAX) known.askers.shift()
    }
    this.#askerCount += known.askers.length
    asker.askedMs = nowMs
    // If two processes ask, the later one counts as having heard the earlier, which so comes first.
    const later = known.askers.slice(known.askers.indexOf(asker) + 1)
    for (const each of later) hear(each, nowMs)
    return this.#verdictOn(asker, nowMs)
  }

  /**
   * Another process is alive only if it is heard for a while: the last messages of one that has
   * ended, and what arrives late, are heard only for a moment. Before anybody is called alone, so
   * much time has passed that any lease of a leader is over.
   */
  #verdictOn({ sinceMs, firstMs, lastMs }: Asker, nowMs: number): Verdict {
    const timeoutMs = this.#electionTimeoutMs
    if (firstMs !== null && lastMs !== null) {
      if (lastMs - firstMs >= timeoutMs) return 'another'
      if (nowMs - lastMs < 1.5 * timeoutMs) return 'listening'
    }
    return nowMs - sinceMs >= 2 * timeoutMs ? 'alone' : 'listening'
  }

  get #forgetMs(): number {
    return 5 * this.#electionTimeoutMs
  }

  #of(id: ServerId): Known {
    const found = this.#known.get(id)
    if (found) return found
    const known = { settledMs: 0, lives: [], speaking: '', returnCount: 0, askers: [] }
    const [oldest] = this.#known.keys()
    if (oldest !== undefined && this.#known.size >= IDS_MAX) {
      this.#askerCount -= this.#known.get(oldest)?.askers.length ?? 0
      this.#known.delete(oldest)
    }
    this.#known.set(id, known)
    return known
  }
}

function hear(asker: Asker, nowMs: number): void {
  asker.firstMs ??= nowMs
  asker.lastMs = nowMs
}
