/**
 * Detects two processes with the same server ID, started from copies of one data directory, and
 * decides which must stop. Pure. A `life` is an incarnation ID, random for each process start.
 *
 * An exited process never opens another stream. If a process repeatedly opens streams after a newer
 * incarnation has, both are alive, and the newer must stop. Once is not enough: streams can be
 * late.
 *
 * A server that knows its directory was copied asks its peers before participating
 * (confirmation.ts). They listen for another process with that ID. If none detects one, the asker
 * is confirmed (`settled`), and all processes confirmed earlier, or never, are rejected from then
 * on.
 */
import type { ServerId } from '../raft/types.ts'

/** This many alternations prove that both processes are alive; late streams cause fewer. */
const RETURNS_MAX = 3
/** Maximum number of incarnations remembered per server ID. */
const LIVES_MAX = 4
/** Maximum number of server IDs remembered; far more than all shards have together. */
const IDS_MAX = 4_096

/** `listening`: not decided yet, ask again. */
export const INQUIRY_VERDICTS = ['listening', 'alone', 'another'] as const
export type InquiryVerdict = (typeof INQUIRY_VERDICTS)[number]

/** How a process identifies itself. */
export interface Greeting {
  readonly life: string
  /** The number of the stream that it opens; null for a datagram. */
  readonly stream: number | null
  /** When its directory was confirmed (fingerprint.ts). */
  readonly settledMs: number
}

export interface Welcome {
  /** If false, all messages from the process are ignored. */
  readonly isWelcome: boolean
  /** The incarnation that must stop, which may be the sender. */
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
  /** When another process was first and last detected since `sinceMs`. */
  firstMs: number | null
  lastMs: number | null
}

interface Known {
  settledMs: number
  /** In order of first appearance. */
  lives: Life[]
  /** The process that opened a stream last. */
  speaking: string
  /** How often an earlier process opened a stream after a later one. */
  returnCount: number
  askers: Asker[]
}

export class Duplicates {
  /** Called when `settlements` has changed. */
  onSettled: () => void = () => {}
  readonly #electionTimeoutMs: number
  readonly #known = new Map<ServerId, Known>()
  #askerCount = 0

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs
  }

  /** Call when a process opens a stream or announces its address. */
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
      if (stream <= found.stream) return { isWelcome: false, stop: null } // it arrived late
      found.stream = stream
    }
    const isLast = lives.at(-1) === found
    if (!isLast && known.speaking !== life) known.returnCount++
    known.speaking = life
    const areTwo = known.returnCount >= RETURNS_MAX
    return { isWelcome: !areTwo || !isLast, stop: areTwo ? (lives.at(-1)?.life ?? null) : null }
  }

  /** The incarnation that greeted this server last; null if none has, or if it was replaced. */
  lifeOf(id: ServerId): string | null {
    return this.#known.get(id)?.speaking || null
  }

  /** Whether to accept a datagram from a process confirmed at `settledMs`. */
  isCurrent(id: ServerId, settledMs: number): boolean {
    const known = this.#known.get(id)
    if (known && settledMs < known.settledMs) return false
    if (settledMs > (known?.settledMs ?? 0)) this.settled(id, settledMs)
    return true
  }

  settledMs(id: ServerId): number {
    return this.#known.get(id)?.settledMs ?? 0
  }

  /** Records that the process confirmed at `settledMs` now owns this server ID. */
  settled(id: ServerId, settledMs: number): void {
    const known = this.#of(id)
    if (settledMs <= known.settledMs) return
    known.settledMs = settledMs
    known.lives = []
    known.speaking = ''
    known.returnCount = 0
    this.#askerCount -= known.askers.length
    known.askers = []
    this.onSettled()
  }

  /** The servers with a confirmed process, and the confirmation times. */
  get settlements(): (readonly [ServerId, number])[] {
    return [...this.#known].flatMap(([id, { settledMs }]) => {
      return settledMs > 0 ? [[id, settledMs] as const] : []
    })
  }

  /** Whether any process is asking; otherwise `heard` need not be called. */
  get isAsked(): boolean {
    return this.#askerCount > 0
  }

  /** Records any message from this server ID other than an inquiry. */
  heard(id: ServerId, nowMs: number): void {
    for (const asker of this.#known.get(id)?.askers ?? []) hear(asker, nowMs)
  }

  /** Handles an inquiry whether another process has the sender's ID. */
  asked(id: ServerId, life: string, nowMs: number): InquiryVerdict {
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
    // If two processes ask, the earlier wins: the later is treated as having a live duplicate.
    const later = known.askers.slice(known.askers.indexOf(asker) + 1)
    for (const each of later) hear(each, nowMs)
    return this.#verdictOn(asker, nowMs)
  }

  /**
   * Another process counts as alive only after sustained traffic, because the final or delayed
   * messages of an exited process arrive only briefly. The verdict `alone` is withheld until any
   * leader lease has expired.
   */
  #verdictOn({ sinceMs, firstMs, lastMs }: Asker, nowMs: number): InquiryVerdict {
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
