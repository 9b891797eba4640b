import { expect, test } from 'vitest'
import { BatchDelay, ClientPace } from '../../../../src/server/requests/batch-delay.ts'

/** Clients that were answered at 0 ms, and come back, or not. */
function answered(...clients: ClientPace[]): BatchDelay {
  const gathering = new BatchDelay()
  for (const pace of clients) gathering.answered(pace, 0)
  gathering.turn(0, false)
  return gathering
}

/** As one that sends the next request right after each reply. */
function prompt(): ClientPace {
  return { ...new ClientPace(), promptCount: 8, steadyCount: 128 }
}

/** A follower with a crowd of writers. */
function busyFollower(): ClientPace {
  return { ...new ClientPace(true), weight: 6 }
}

test.each([
  [5, false],
  [6, true],
])('%i clients that are prompt only within a page are awaited: %s', (count, isAwaited) => {
  const workers = Array.from({ length: count }, () => ({ ...prompt(), steadyCount: 20 }))
  expect(answered(...workers).isAwaitingAt(0.1)).toBe(isAwaited)
})

test('a client that pauses after every 90 requests never becomes steady', () => {
  const [delay, worker] = [new BatchDelay(), new ClientPace()]
  let nowMs = 0
  for (let count = 1; count < 1_000; count++) {
    delay.answered(worker, nowMs)
    expect(delay.isAwaitingAt(nowMs)).toBe(false)
    nowMs += count % 90 === 0 ? 10 : 0.1
    delay.came(worker, nowMs)
    delay.turn(nowMs, true)
  }
})

test('a tick that added requests is followed by another before the batch is sent', () => {
  const gathering = new BatchDelay()
  gathering.came(new ClientPace(), 0)
  expect(gathering.turn(0, false)).toBe('turn')
  gathering.came(new ClientPace(), 0.1)
  expect(gathering.turn(0.1, true)).toBe('turn')
  expect(gathering.turn(0.2, true)).toBe(null)
})

test('a lone request waits neither for another turn nor for the client that was answered last', () => {
  for (const gathering of [new BatchDelay(), answered(prompt())]) {
    gathering.came(new ClientPace(), 0.1, true)
    expect(gathering.isAwaitingAt(0.1)).toBe(false)
    expect(gathering.turn(0.1, true)).toBe(null)
  }
})

test('a request is not lone while several clients are awaited', () => {
  const gathering = answered(prompt(), prompt())
  gathering.came(new ClientPace(), 0.1, true)
  expect(gathering.turn(0.1, true)).toBe('clients')
})

test('a client whose next request needs no batch is not awaited any longer', () => {
  const [writer, reader] = [prompt(), prompt()]
  const gathering = answered(writer, reader)
  gathering.came(writer, 0.1)
  expect(gathering.turn(0.1, true)).toBe('clients')
  expect([gathering.stopAwaiting(reader), gathering.stopAwaiting(reader)]).toEqual([true, false])
  expect(gathering.turn(0.2, true)).toBe(null)
})

test('a continuous flow of requests delays a batch for 2 ms', () => {
  const gathering = new BatchDelay()
  for (let nowMs = 0; nowMs < 2; nowMs += 0.5) {
    gathering.came(new ClientPace(), nowMs)
    expect(gathering.turn(nowMs, true)).toBe('turn')
  }
  gathering.came(new ClientPace(), 2)
  expect(gathering.turn(2, true)).toBe(null)
})

test('all clients that returned promptly are awaited after their next reply', () => {
  const clients = Array.from({ length: 10 }, prompt)
  const gathering = answered(...clients)
  for (const [at, pace] of clients.entries()) {
    expect(gathering.isAwaitingAt(0.1)).toBe(true)
    gathering.came(pace, 0.1)
    // The last one is not followed by another turn: nobody else is expected.
    expect(gathering.turn(0.1, true)).toBe(at < 9 ? 'clients' : null)
  }
  expect(gathering.isAwaitingAt(0.1)).toBe(false)
})

test('clients are awaited for at most 2 ms after their reply', () => {
  const [first, second] = [prompt(), prompt()]
  const gathering = answered(first, second)
  gathering.came(first, 0.5)
  expect(gathering.turn(0.5, true)).toBe('clients')
  expect(gathering.untilMs).toBe(2)
  expect(gathering.turn(1.9, true)).toBe('clients')
  expect(gathering.isAwaitingAt(2)).toBe(false)
  expect(gathering.turn(2, true)).toBe(null)
  // The next batch does not wait for them again.
  gathering.came(first, 2.1)
  expect(gathering.turn(2.1, true)).toBe('turn')
  expect(gathering.turn(2.2, true)).toBe(null)
})

test('followers are awaited for 4 ms, and count as prompt if they return within that', () => {
  const [follower, own] = [busyFollower(), new ClientPace()]
  const gathering = new BatchDelay()
  for (let nowMs = 0; nowMs < 40; nowMs += 4) {
    gathering.answered(follower, nowMs)
    gathering.came(follower, nowMs + 3.9)
  }
  expect(gathering.turn(40, true)).toBe(null)
  gathering.answered(follower, 40)
  gathering.came(own, 40)
  expect(gathering.turn(43.9, true)).toBe('clients')
  expect(gathering.untilMs).toBe(44)
  expect(gathering.turn(44, true)).toBe(null)
})

test('a batch waits for 2 ms, however often clients are answered meanwhile', () => {
  const [early, late] = [new ClientPace(), prompt()]
  const gathering = new BatchDelay()
  gathering.came(early, 0)
  gathering.answered(late, 1.5)
  expect(gathering.turn(1.5, true)).toBe('clients')
  expect(gathering.untilMs).toBe(2)
  expect(gathering.turn(2, true)).toBe(null)
})

test('a usually slow client of a crowd is not awaited until it has been prompt repeatedly', () => {
  const [client, other] = [{ ...new ClientPace(), weight: 6 }, new ClientPace()]
  const gathering = new BatchDelay()
  /** Whether `other` has to wait for the client, which comes back after so long. */
  const isAwaited = (startMs: number, thinkMs: number) => {
    gathering.answered(client, startMs)
    gathering.came(other, startMs + 0.1)
    gathering.turn(startMs + 0.1, true)
    const wait = gathering.turn(startMs + 0.2, true)
    gathering.came(client, startMs + thinkMs)
    // What it brought leaves, at the latest now.
    expect(gathering.turn(startMs + thinkMs + 3, true)).toBe(null)
    return wait === 'clients'
  }
  for (let ms = 0; ms < 10_000; ms += 100) expect(isAwaited(ms, ms % 200 ? 0.5 : 50)).toBe(false)
  const seen = Array.from({ length: 12 }, (_, k) => isAwaited(10_000 + 100 * k, 0.5))
  expect(seen.indexOf(true)).toBeGreaterThan(5)
  // One that was late once is still awaited.
  for (let k = 0; k < 8; k++) isAwaited(20_000 + 100 * k, 0.5)
  expect(isAwaited(21_000, 50)).toBe(true)
  expect(isAwaited(21_100, 0.5)).toBe(true)
})

test('a client with several requests in flight is awaited once', () => {
  const [busy, other] = [prompt(), prompt()]
  const gathering = answered(busy, busy, busy, other)
  gathering.came(other, 0.1)
  expect(gathering.turn(0.1, true)).toBe('clients')
  gathering.came(busy, 0.2)
  expect(gathering.turn(0.2, true)).toBe(null)
})

test('reads wait for clients, but no longer for followers that have not returned', () => {
  const [client, follower] = [prompt(), { ...busyFollower(), promptCount: 8 }]
  const gathering = answered(client, follower)
  expect(gathering.turn(0.1, true)).toBe('clients')
  expect(gathering.mayReadsLeave()).toBe(false)
  gathering.came(client, 0.2)
  expect(gathering.turn(0.2, true)).toBe('clients')
  expect(gathering.mayReadsLeave()).toBe(true)
  gathering.came(follower, 0.3)
  expect(gathering.turn(0.3, true)).toBe(null)
  // Where nobody is awaited they take the same turn as all else.
  expect(gathering.mayReadsLeave()).toBe(false)
})

test('a single client waits for no other, and for no extra tick once it is known to be prompt', () => {
  const client = prompt()
  const gathering = answered(client)
  for (let nowMs = 1; nowMs < 10; nowMs++) {
    gathering.came(client, nowMs)
    expect(gathering.turn(nowMs, true)).toBe(null)
    gathering.answered(client, nowMs + 0.5)
  }
})
