/** Both ends of real streams write, pause and end at random, and check what `Stream` promises. SEED sets the dice. */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import type { ConnectTls, ListenTls, Stream, StreamHandler } from '../../../src/io/io.ts'
import { makePair } from '../../support/auth/certificates.ts'
import { anySize, HOST, unreliableProxy } from '../../support/auth/thin-link.ts'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { io, makeDirectory } from '../../support/processes.ts'
import { Dice } from '../../support/random.ts'

const KINDS = ['key', 'certificate', 'authority', 'optional', 'optional, unused'] as const
const STREAMS = 24

function optionsOf(kind: (typeof KINDS)[number]): [ListenTls, ConnectTls?] {
  const keys = new ClusterKeys(['one'])
  if (kind === 'key') return [keys, keys.first]
  const directory = makeDirectory()
  const pair = makePair(directory, 'own')
  rmSync(directory, { recursive: true })
  const both = { ...pair, ca: pair.cert }
  const acceptsPlain = kind.startsWith('optional')
  const server = { current: kind === 'authority' ? both : pair, acceptsPlain }
  return kind === 'optional, unused' ? [server] : [server, both]
}

/** Sends a beginning of `bytes`, and expects one. */
class End implements StreamHandler {
  readonly faults = new Set<string>()
  sent = 0
  received = 0
  isClosed = false
  error: Error | null = null
  readonly #bytes: Buffer
  #isEnded = false
  #isPaused = false
  #isDestroyed = false
  #onRoom: (() => void) | null = null

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  onData(chunk: Buffer): void {
    this.#called('onData')
    if (this.#isPaused || this.#isEnded) this.faults.add('data in a pause, or behind the end')
    const expected = this.#bytes.subarray(this.received, this.received + chunk.length)
    if (!chunk.equals(expected)) this.faults.add('other bytes')
    this.received += chunk.length
  }

  onEnd(): void {
    this.#called('onEnd')
    this.#isEnded = true
  }

  onDrain(): void {
    this.#called('onDrain')
    if (!this.#onRoom) this.faults.add('onDrain without need')
    this.#onRoom?.()
    this.#onRoom = null
  }

  onClose(error: Error | null): void {
    if (this.isClosed) this.faults.add('onClose twice')
    this.isClosed = true
    this.error = error
    this.#onRoom?.()
  }

  #called(name: string): void {
    if (this.isClosed || this.#isDestroyed) this.faults.add(`${name} of a closed stream`)
  }

  async drive(stream: Stream, dice: Dice, mayDestroy: boolean): Promise<void> {
    const sizeMax = dice.pick([100, 100_000, this.#bytes.length])
    for (let left = anySize(dice, 100); left > 0 && !this.isClosed; left--) {
      if (dice.chance(0.3)) await delay(anySize(dice, 100))
      if (dice.chance(0.1)) void this.#sleep(stream, anySize(dice, 1_000))
      if (mayDestroy && dice.chance(0.03)) {
        this.#isDestroyed = true
        return stream.destroy()
      }
      if (this.#write(stream, dice, anySize(dice, sizeMax))) continue
      const room = new Promise<void>((resolve) => {
        this.#onRoom = resolve
      })
      if (dice.chance(0.5)) await room
    }
    stream.end()
  }

  #write(stream: Stream, dice: Dice, size: number): boolean {
    const chunk = Buffer.from(this.#bytes.subarray(this.sent, this.sent + size))
    const at = dice.integer(0, chunk.length)
    this.sent += chunk.length
    const hasRoom = dice.pick([
      () => stream.write(chunk),
      () => stream.write(chunk.toString('latin1')),
      () => stream.writeAll([chunk.subarray(0, at), chunk.subarray(at)]),
    ])()
    const { bufferedBytes } = stream
    if (bufferedBytes === 0) chunk.fill(0)
    if (bufferedBytes < 0 || bufferedBytes > this.sent) this.faults.add('impossible bufferedBytes')
    if (hasRoom && bufferedBytes > 1_000_000 && !this.isClosed)
      this.faults.add('room though much waits')
    return hasRoom
  }

  async #sleep(stream: Stream, ms: number): Promise<void> {
    this.#isPaused = true
    stream.pause()
    await delay(ms)
    this.#isPaused = false
    stream.resume()
  }
}

const CASES = KINDS.flatMap((kind) =>
  ['direct', 'thin', 'breaking'].map((link) => ({ kind, link })),
)
const socketCount = () =>
  process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length

longTest.each(CASES)(
  '$kind streams keep their guarantees over a $link link',
  async ({ kind, link }) => {
    const dice = new Dice(Number(process.env.SEED ?? 1) * KINDS.length + KINDS.indexOf(kind))
    const [bytes, breaks, countBefore] = [
      randomBytes(8_000_000),
      link === 'breaking',
      socketCount(),
    ]
    const [ofServer, ofClient] = optionsOf(kind)
    const ends: End[] = []
    const add = (open: (end: End) => Stream) => {
      const end = new End(bytes)
      ends.push(end)
      void end.drive(open(end), dice, breaks)
    }
    const accept = (stream: Stream) =>
      add((end) => {
        stream.handle(end)
        return stream
      })
    const own = await freePorts(1)
    const listener = await io.network.listen({ host: HOST, port: own }, accept, true, ofServer)
    onTestFinished(() => listener.close())
    const port = link === 'direct' ? own : await unreliableProxy(dice, own, breaks)
    bytes[0] = 0 // no handshake begins so
    for (let left = STREAMS; left > 0; left--) {
      add((end) => io.network.connect({ host: HOST, port }, end, ofClient))
    }
    await eventually('all are closed', () => ends.every(({ isClosed }) => isClosed), 30_000)
    await eventually('no socket is left', () => socketCount() <= countBefore)
    expect([...new Set(ends.flatMap(({ faults }) => [...faults]))]).toEqual([])
    if (breaks) return
    expect(ends.flatMap(({ error }) => error ?? [])).toEqual([])
    expect(ends.map(({ received }) => received).sort()).toEqual(ends.map(({ sent }) => sent).sort())
  },
)
