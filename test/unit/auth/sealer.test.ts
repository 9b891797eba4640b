import { randomBytes } from 'node:crypto'
import { expect, test } from 'vitest'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import { Dropped } from '../../../src/auth/dropped.ts'
import { headOf } from '../../../src/auth/seal.ts'
import { Sealer } from '../../../src/auth/sealer.ts'
import { Dice } from '../../support/random.ts'

interface Datagram {
  readonly bytes: Buffer
  readonly from: string
  readonly to: string
}

/** Processes by their hosts, and a wire on which datagrams wait until a test delivers them. */
class Wire {
  nowMs = 0
  readonly waiting: Datagram[] = []
  readonly recorded: Datagram[] = []
  readonly heard: string[] = []
  readonly logged: string[] = []
  readonly #sealers = new Map<string, Sealer>()

  start(host: string, texts = ['one'], acceptsPlain = false) {
    const now = () => this.nowMs
    const clock = { monotonicMs: now, passedMs: now, wallMs: now }
    const random = {
      float: Math.random,
      hex: (count: number) => randomBytes(count).toString('hex'),
    }
    const say = (_: object, line: string) => void this.logged.push(line)
    const dropped = new Dropped(clock, { info: say, warn: say, error: say })
    const keys = new ClusterKeys(texts, acceptsPlain)
    const transmit = (bytes: Uint8Array, to: { host: string }) => {
      const datagram = { bytes: Buffer.from(bytes), from: host, to: to.host }
      this.waiting.push(datagram)
      this.recorded.push(datagram)
    }
    this.#sealers.set(host, new Sealer({ io: { clock, random }, keys, dropped, transmit }))
    return { keys, dropped: dropped.counts }
  }

  /** It has no key from now on. */
  stop(host: string): void {
    this.#sealers.delete(host)
  }

  send(from: string, to: string, text: string): void {
    this.#sealers.get(from)?.send(Buffer.from(text.padEnd(20)), { host: to, port: 1 })
  }

  deliver({ bytes, from, to }: Datagram): void {
    const sealer = this.#sealers.get(to)
    const content = sealer ? sealer.open(bytes, { host: from, port: 1 }) : !headOf(bytes) && bytes
    if (content) this.heard.push(`${to}: ${String(content).trim()}`)
  }

  /** @returns what was heard since the last call. */
  settle(): string[] {
    for (let next = this.waiting.shift(); next; next = this.waiting.shift()) this.deliver(next)
    return this.heard.splice(0)
  }

  say(from: string, to: string, text: string): string[] {
    this.send(from, to, text)
    return this.settle()
  }
}

function pair() {
  const wire = new Wire()
  const [a, b] = [wire.start('a'), wire.start('b')]
  expect(wire.say('a', 'b', 'first')).toEqual(['b: first'])
  return { wire, a, b }
}

test('the first datagram costs one challenge that is no larger, and later ones cost nothing', () => {
  const { wire } = pair()
  expect(wire.say('a', 'b', 'second')).toEqual(['b: second'])
  expect(wire.recorded.map(({ from }) => from)).toEqual(['a', 'b', 'a', 'a'])
  const [first, question] = wire.recorded.map(({ bytes }) => bytes.length)
  expect(question).toBeLessThanOrEqual(first ?? 0)
  expect(wire.recorded.some(({ bytes }) => /first|second/.test(String(bytes)))).toBe(false)
})

test('nothing is lost when either peer restarts', () => {
  const { wire } = pair()
  for (const host of ['a', 'b']) {
    wire.start(host)
    wire.send('a', 'b', '1')
    expect(wire.say('a', 'b', '2')).toEqual(['b: 1', 'b: 2'])
  }
})

test('a replayed datagram is rejected, also after a restart and at another member', () => {
  const { wire, b } = pair()
  wire.start('c')
  wire.say('a', 'c', 'hello')
  wire.say('a', 'b', 'second')
  const recording = [...wire.recorded]
  const play = () => {
    for (const each of recording) for (const to of 'abc') wire.deliver({ ...each, from: 'x', to })
    return wire.settle()
  }
  expect(play()).toEqual([])
  expect(b.dropped).toEqual({ repeated: 2 })
  wire.start('b')
  expect(play()).toEqual([])
  expect(wire.say('a', 'b', 'third')).toEqual(['b: third'])
})

test('a modified or truncated datagram is dropped without a reply', () => {
  const { wire } = pair()
  wire.send('a', 'b', 'text')
  const sound = wire.waiting.pop() as Datagram
  for (let bit = 0; bit < 8 * sound.bytes.length; bit++) {
    const bytes = Buffer.from(sound.bytes)
    bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    wire.deliver({ ...sound, bytes })
    wire.deliver({ ...sound, bytes: sound.bytes.subarray(0, bit >> 3) })
  }
  expect([wire.waiting, wire.heard]).toEqual([[], []])
  expect(wire.logged).toHaveLength(3) // one for each reason
  wire.deliver(sound)
  expect(wire.heard).toEqual(['b: text'])
})

test('a key is rotated in three steps, and the old key is then rejected', () => {
  const { wire, a, b } = pair()
  for (const file of [['one', 'two'], ['two', 'one'], ['two']]) {
    for (const { keys } of [a, b]) {
      keys.replace(file)
      expect([...wire.say('a', 'b', 'x'), ...wire.say('b', 'a', 'y')]).toEqual(['b: x', 'a: y'])
    }
  }
  a.keys.replace(['one'])
  expect(wire.say('a', 'b', 'old')).toEqual([])
  expect(b.dropped).toEqual({ unknownKey: 1 })
})

test('a peer that accepts plaintext reaches peers with a key, without one, and after a rollback', () => {
  const wire = new Wire()
  wire.start('a', ['one'], true)
  const sayEachSecond = (count: number) =>
    Array.from({ length: count }, () => {
      wire.nowMs += 1_000
      return wire.say('a', 'b', 'x').length
    })
  expect(sayEachSecond(2)).toEqual([1, 1])
  const { dropped } = wire.start('b')
  expect(sayEachSecond(6)).toEqual([1, 1, 1, 1, 1, 1])
  expect(dropped).toEqual({ plain: 1 })
  wire.stop('b')
  expect(sayEachSecond(5)).toEqual([0, 0, 0, 1, 1])
})

test('overflowing the sender table does not enable replays', () => {
  const { wire } = pair()
  const recording = [...wire.recorded]
  for (let start = 0; start < 1_100; start++) {
    wire.start('c')
    expect(wire.say('c', 'b', 'x')).toEqual(['b: x'])
  }
  for (const each of recording) wire.deliver(each)
  expect(wire.say('a', 'b', 'second')).toEqual(['b: second'])
})

test('under loss, duplication and reordering, no datagram is accepted twice and no nonce repeats', () => {
  const { wire } = pair()
  const dice = new Dice(1)
  for (let at = 0; at < 2_000; at++) {
    wire.send('a', 'b', `${at}`)
    wire.waiting.length = 0
    wire.deliver(dice.pick(wire.recorded.slice(-dice.pick([3, 300, 3_000]))))
  }
  expect(wire.heard.length).toBeGreaterThan(700)
  expect(new Set(wire.heard).size).toBe(wire.heard.length)
  const heads = wire.recorded.map(({ bytes }) => headOf(bytes))
  const nonces = heads.map((head) => `${head?.sender} ${head?.channel} ${head?.counter}`)
  expect(new Set(nonces).size).toBe(nonces.length)
})
