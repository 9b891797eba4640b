/**
 * Decides how large the next piece is that a shard gives away, and when. Pure.
 *
 * In: how long pieces took, and whether clients asked anything. Out: pieces that keep clients waiting for
 * little longer than the disks make necessary, and pauses in which clients have the servers to themselves.
 * Both have floors, so a move ends.
 */

/** What a piece is to have. It never has more than twice as much, unless that is of a single hash. */
export interface PieceSize {
  readonly count: number
  readonly bytes: number
}

const FULL: PieceSize = { count: 1_000, bytes: 1024 * 1024 }
/** The first piece has this share of a full one's bytes, and none has less. */
const SHARE_MIN = 1 / 16
/** A piece may take so long, or twice as long as the quickest did: on slow disks a smaller one would not help. */
const PIECE_MS = 250
const PAUSE_MS_MAX = 1_000

export class Pace {
  #share = SHARE_MIN
  #quickestMs = Number.POSITIVE_INFINITY
  /** When the piece left that is on its way. */
  #givenMs: number | null = null
  #nextMs = 0
  #hasClients = false

  get size(): PieceSize {
    return { count: FULL.count, bytes: FULL.bytes * this.#share }
  }

  /** No piece leaves before then. */
  get nextMs(): number {
    return this.#nextMs
  }

  clientCame(): void {
    this.#hasClients = true
  }

  given(nowMs: number): void {
    this.#givenMs = nowMs
    this.#hasClients = false
  }

  /** The busier the servers are, the longer a piece takes, and the longer is the pause behind it. */
  arrived(nowMs: number): void {
    if (this.#givenMs === null) return
    const tookMs = nowMs - this.#givenMs
    this.#givenMs = null
    this.#quickestMs = Math.min(this.#quickestMs, tookMs)
    const factor = Math.max(PIECE_MS, 2 * this.#quickestMs) / tookMs
    const share = this.#share * Math.min(2, Math.max(0.5, factor))
    this.#share = Math.min(1, Math.max(SHARE_MIN, share))
    this.#nextMs = this.#hasClients ? nowMs + Math.min(tookMs, PAUSE_MS_MAX) : 0
  }
}
