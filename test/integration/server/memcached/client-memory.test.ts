/** Many clients of one server with a low client memory limit. */

import { describe, expect, test } from 'vitest'
import { clientBudgetOf } from '../../../../src/server/limits/client-memory.ts'
import { usersOf } from '../../../support/auth/users.ts'
import type { ConnectionHarness } from '../../../support/server/memcached/client.ts'
import { Crowd, HALF, KIB, MIB, setOf } from '../../../support/server/memcached/crowd.ts'

describe('sets that stall before their last byte', () => {
  function stopped(count: number): Crowd {
    const crowd = new Crowd()
    const whole = setOf('k', MIB)
    for (let at = 0; at < count; at++) {
      const client = crowd.add()
      for (let sent = 0; sent < whole.length && !client.isPaused; sent += 64 * KIB) {
        client.receive(whole.slice(sent, Math.min(sent + 64 * KIB, whole.length - 1)))
      }
    }
    return crowd
  }

  test('use no more than their share of memory, however many there are', () => {
    const crowd = stopped(200)
    expect(crowd.shared.requests.bytes).toBeGreaterThan(HALF / 2)
    expect(crowd.shared.requests.bytes).toBeLessThan(HALF + MIB)
  })

  test('leave memory for other clients', () => {
    const crowd = stopped(20)
    const other = crowd.add()
    other.receive(setOf('small', 10 * KIB))
    other.receive(setOf('long', 40 * KIB).slice(0, 30 * KIB))
    expect(other.isPaused).toBe(false)
    other.receive(setOf('long', 40 * KIB).slice(30 * KIB))
    crowd.settle()
    expect(other.replies()).toBe('STORED\r\nSTORED\r\n')
  })

  test('are disconnected after a while if others wait for memory, and the others continue', () => {
    const crowd = stopped(6)
    const other = crowd.add()
    const whole = setOf('long', MIB)
    other.receive(whole.slice(0, 64 * KIB))
    expect(other.isPaused).toBe(true)
    crowd.pass(12)
    expect(other.isPaused).toBe(false)
    other.receive(whole.slice(64 * KIB))
    crowd.settle()
    expect(other.replies()).toBe('STORED\r\n')
  })

  test('are also disconnected if others are refused instead of waiting', () => {
    const crowd = stopped(200)
    crowd.pass(40)
    const other = crowd.add()
    other.receive(setOf('long', 100 * KIB).slice(0, 64 * KIB))
    other.receive(setOf('long', 100 * KIB).slice(64 * KIB))
    crowd.settle()
    expect(other.replies()).toBe('STORED\r\n')
  })

  test('may stall for a long time if no other client needs the memory', () => {
    const crowd = stopped(2)
    crowd.pass(100)
    expect(crowd.clients.some(({ isDestroyed }) => isDestroyed)).toBe(false)
  })

  test('release their memory on disconnect', () => {
    const crowd = stopped(50)
    for (const { connection } of crowd.clients) connection.onClose()
    crowd.settle()
    for (const client of crowd.clients) client.turn()
    expect(crowd.shared.requests.bytes).toBe(0)
    expect(crowd.shared.requests.isAnyoneWaiting).toBe(false)
  })

  test('are refused if no memory is left, and the connection stays open', () => {
    const crowd = stopped(200)
    const refused = crowd.add()
    const whole = setOf('long', MIB)
    refused.receive(whole.slice(0, 64 * KIB))
    refused.receive(whole.slice(64 * KIB))
    refused.receive('get long\r\n')
    crowd.settle()
    expect(refused.replies()).toBe('SERVER_ERROR out of memory storing object\r\nEND\r\n')
  })

  test('many short requests are all answered, whatever others hold', () => {
    const crowd = stopped(200)
    const client = crowd.add()
    for (let round = 0; round < 3; round++) {
      client.receive('incr missing 1\r\n'.repeat(4_000))
      crowd.settle()
      expect(client.replies()).toBe('NOT_FOUND\r\n'.repeat(4_000))
    }
  })

  test('a value that waits for an earlier read also counts', () => {
    const crowd = new Crowd()
    for (let at = 0; at < 10; at++) {
      const client = crowd.add()
      const text = `get k j\r\n${setOf('k', 500 * KIB)}`
      for (let from = 0; from < text.length; from += 64 * KIB) {
        client.receive(text.slice(from, from + 64 * KIB))
      }
    }
    expect(crowd.shared.requests.bytes).toBeGreaterThan(10 * 500 * KIB)
    expect(crowd.shared.requests.bytes).toBeLessThan(11 * 500 * KIB)
    crowd.settle()
    expect(crowd.clients.map((client) => client.replies())).toEqual(
      Array.from({ length: 10 }, () => expect.stringMatching(/END\r\nSTORED\r\n$/)),
    )
    expect(crowd.shared.requests.bytes).toBe(0)
  })

  test('unterminated lines are bounded too', () => {
    const crowd = stopped(200)
    const refused = crowd.add()
    refused.receive(`get ${'key '.repeat(10_000)}`)
    refused.receive('key key')
    refused.receive(' key\r\nmn\r\n')
    crowd.settle()
    expect(refused.replies()).toBe('SERVER_ERROR out of memory reading request\r\nMN\r\n')
  })
})

describe('unread replies', () => {
  const requests = {
    get: 'get long\r\n',
    'get of many': `get${' long'.repeat(100)}\r\n`,
    gat: `gat 100${' long'.repeat(100)}\r\n`,
    'meta get': 'mg long v\r\n',
    'get-local': `get-local${' long'.repeat(100)}\r\n`,
  }

  function stalled(request: string, count: number): Crowd {
    const crowd = new Crowd()
    crowd.store.apply(setOf('long', 500 * KIB))
    crowd.store.apply('set k 0 0 1\r\nx\r\n')
    for (let at = 0; at < count; at++) {
      crowd.add(false).receive(request)
    }
    crowd.settle()
    return crowd
  }

  test.each(Object.entries(requests))('%s: they are bounded, and others are served', (_, text) => {
    const crowd = stalled(text, 200)
    const bytes = crowd.clients.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0)
    expect(bytes).toBeGreaterThan(HALF / 4)
    expect(bytes).toBeLessThan(HALF + MIB)
    const other = crowd.add()
    other.receive('get k\r\nget k k\r\nmg k v\r\n')
    other.receive('get k\r\n')
    crowd.settle()
    expect(other.replies().match(/x\r\n/g)).toHaveLength(5)
  })

  test.each(Object.entries(requests))(
    '%s: a client that reads its reply gets all of it',
    (_, text) => {
      const crowd = stalled(text, 60)
      const [first, ...others] = crowd.clients as [ConnectionHarness, ...ConnectionHarness[]]
      const expected = stalled(text, 1).clients[0] as ConnectionHarness
      for (let round = 0; round < 200; round++) {
        for (const client of [first, expected]) client.drain()
        crowd.settle()
      }
      for (const other of others) other.connection.onClose()
      for (let round = 0; round < 200; round++) {
        first.drain()
        crowd.settle()
      }
      expect(first.replies().length).toBeGreaterThan(500 * KIB * (text.match(/long/g)?.length ?? 0))
    },
  )

  test('clients that do not read are disconnected after a while if others wait', () => {
    const crowd = stalled(requests.get, 24)
    const other = crowd.add()
    other.receive('get long\r\n')
    crowd.settle()
    expect(other.replies().length).toBe(0)
    crowd.pass(35)
    expect(other.replies().length).toBeGreaterThan(500 * KIB)
  })
})

describe('a disconnected client holds no memory and waits for none', () => {
  test.each(['get long', 'gat 100 long', 'mg long v'])('before its %s is answered', (line) => {
    const crowd = new Crowd()
    const { shared } = crowd
    crowd.store.apply(setOf('long', 500 * KIB))
    for (const heldBytes of [0, 5 * MIB]) {
      shared.replies.add(heldBytes) // others hold it
      const client = crowd.add()
      client.receive(`${line}\r\n`)
      client.connection.destroy()
      crowd.settle()
      expect([shared.requests.bytes, shared.replies.bytes]).toEqual([0, heldBytes])
      expect(shared.replies.isAnyoneWaiting).toBe(false)
    }
  })

  test('after a wrong password', () => {
    const crowd = new Crowd()
    crowd.store.users = usersOf('me:x')
    const client = crowd.add()
    client.receive(`set a 0 0 4\r\nme y\r\n${'z'.repeat(60_000)}`)
    client.connection.destroy()
    client.pass(1, 0)
    crowd.settle()
    expect(crowd.shared.requests.bytes).toBe(0)
  })
})

describe('while other clients hold much memory', () => {
  test('a single get followed by another request does not delay later ones', () => {
    const crowd = new Crowd()
    crowd.store.apply('set k 0 0 1\r\nx\r\n')
    crowd.shared.replies.add(5 * MIB)
    const client = crowd.add()
    for (const [chunks, reply] of [
      [['get k\r\n', 'mn\r\n'], /END\r\nMN\r\n$/],
      [['get k\r\n'], /END\r\n$/],
      [['get k\r\n'], /END\r\n$/],
    ] as const) {
      for (const chunk of chunks) client.receive(chunk)
      crowd.settle()
      expect(client.replies()).toMatch(reply)
    }
  })

  test('a long request that has waited for 5 s gets the remaining memory', () => {
    const crowd = new Crowd()
    const whole = setOf('k', 900 * KIB)
    const slow = Array.from({ length: 6 }, () => crowd.add())
    for (const client of slow) client.receive(whole.slice(0, 20_000))
    const other = crowd.add()
    other.receive(whole.slice(0, 20_000))
    expect(other.isPaused).toBe(true)
    for (let second = 0; second < 7; second++) {
      for (const client of slow) client.receive('x') // it goes on, so it is not disconnected
      crowd.pass(1)
    }
    expect(other.isPaused).toBe(false)
  })

  test('a client that has waited once gets no priority later', () => {
    const crowd = new Crowd()
    crowd.store.apply(setOf('long', MIB))
    const { replies } = crowd.shared
    const [once, never] = [crowd.add(), crowd.add()]
    const get = (client: typeof once) => {
      client.receive('get long\r\n')
      crowd.settle()
      return client.replies().length
    }
    replies.add(7 * MIB)
    expect(get(once)).toBe(0)
    replies.add(-7 * MIB)
    crowd.settle()
    expect(once.replies().length).toBeGreaterThan(MIB)
    crowd.pass(8)
    replies.add(7 * MIB)
    expect([get(once), get(never)]).toEqual([0, 0])
  })

  test('a client that has waited gets 10 s to make progress', () => {
    const crowd = new Crowd()
    const { requests } = crowd.shared
    const begun = setOf('k', 900 * KIB).slice(0, 20_000)
    requests.add(7 * MIB)
    const [client, other] = [crowd.add(), crowd.add()]
    client.receive(begun)
    crowd.pass(4)
    expect(client.isPaused).toBe(true)
    requests.add(-7 * MIB)
    crowd.settle()
    expect(client.isPaused).toBe(false)
    requests.add(6 * MIB)
    crowd.pass(5)
    other.receive(begun)
    expect(other.isPaused).toBe(true)
    crowd.pass(2)
    expect(client.isDestroyed).toBe(false)
  })

  test('a small request does not wait behind many large ones', () => {
    const crowd = new Crowd()
    crowd.shared.requests.add(7 * MIB)
    for (let at = 0; at < 20; at++) crowd.add().receive(setOf('k', 900 * KIB).slice(0, 17_000))
    const client = crowd.add()
    client.receive(setOf('k', 100 * KIB).slice(0, 17_000))
    expect(client.isPaused).toBe(true)
    crowd.shared.requests.add(-2 * MIB)
    crowd.settle()
    expect(client.isPaused).toBe(false)
  })

  test('a login split into two chunks is accepted', () => {
    const crowd = new Crowd()
    const password = 'p'.repeat(16_381)
    crowd.store.users = usersOf(`me:${password}`)
    crowd.shared.requests.add(8 * MIB)
    const client = crowd.add()
    const login = `set a 0 0 16384\r\nme ${password}\r\n`
    client.receive(login.slice(0, -1))
    client.receive(login.slice(-1))
    crowd.settle()
    expect(client.replies()).toBe('STORED\r\n')
  })
})

describe('unread output is bounded', () => {
  const unsentBytes = ({ clients }: Crowd) =>
    clients.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0)

  test('for values that are read under a lease', () => {
    const crowd = new Crowd()
    crowd.store.isLeased = true
    crowd.store.apply(setOf('long', 500 * KIB))
    for (let at = 0; at < 40; at++) crowd.add(false).receive('get long\r\n')
    crowd.settle()
    expect(unsentBytes(crowd)).toBeLessThan(HALF + MIB)
  })

  test('for short replies', () => {
    const crowd = new Crowd()
    for (let at = 0; at < 20; at++) {
      const client = crowd.add(false)
      for (let round = 0; round < 20 && !client.isPaused; round++) {
        client.receive('version\r\n'.repeat(5_000))
        crowd.settle()
      }
    }
    expect(unsentBytes(crowd)).toBeLessThan(HALF + MIB)
  })
})

describe('with the default budget of a small server', () => {
  function smallest(): Crowd {
    const { memoryBytes, receivedBytes } = clientBudgetOf(undefined, 64 * MIB)
    return new Crowd(memoryBytes, undefined, receivedBytes)
  }

  test("forty clients that do not read do not delay another client's long value", () => {
    const crowd = smallest()
    const other = crowd.add()
    other.receive(setOf('k', 1_000_000))
    crowd.settle()
    expect(other.replies()).toBe('STORED\r\n')
    for (let at = 0; at < 40; at++) {
      crowd.add(false).receive('get k\r\n'.repeat(20))
      crowd.settle()
    }
    expect(crowd.shared.replies.bytes).toBeLessThan(50 * MIB)
    other.receive('get k\r\n')
    crowd.settle()
    expect(other.replies().length).toBeGreaterThan(1_000_000)
  })

  test('nine slow uploads do not delay a long set', () => {
    const crowd = smallest()
    for (let at = 0; at < 9; at++) crowd.add().receive(setOf('k', 1_000_000).slice(0, 64 * KIB))
    const other = crowd.add()
    other.receive(setOf('long', 600 * KIB).slice(0, 64 * KIB))
    expect(other.isPaused).toBe(false)
  })

  test('a long get line that waits for more memory is not taken for a stalled client', () => {
    const crowd = smallest()
    const line = `get ${'k'.repeat(200).concat(' ').repeat(7_000)}k\r\n`
    const clients = Array.from({ length: 30 }, () => ({ client: crowd.add(), sent: 0 }))
    for (let turn = 0; turn < 2_000 && clients.some(({ sent }) => sent < line.length); turn++) {
      const ready = clients.filter(({ client, sent }) => !client.isPaused && sent < line.length)
      for (const each of ready) {
        each.client.receive(line.slice(each.sent, each.sent + 64 * KIB))
        each.sent += 64 * KIB
      }
      crowd.settle()
      if (ready.length === 0) crowd.pass(1)
    }
    expect(clients.map(({ client }) => client.replies())).toEqual(Array(30).fill('END\r\n'))
  })
})
