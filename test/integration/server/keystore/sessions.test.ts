/** Batches in a session take effect once and in order, however often they appear in the log. */
import { describe, expect, test } from 'vitest'
import { KEY_MOVED_ERROR } from '../../../../src/protocol/commands/migration-lines.ts'
import {
  OUT_OF_ORDER,
  type Run,
  runLine,
  shardOfSession,
} from '../../../../src/protocol/commands/session-lines.ts'
import { readKeystore, writeKeystore } from '../../../../src/server/keystore/keystore-file.ts'
import {
  ENTRY_GAP_MS_MAX,
  NUMBERS_AHEAD_MAX,
  SESSION_MS,
  SESSIONS_MAX,
} from '../../../../src/server/keystore/sessions.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'
import { seededRandom } from '../../../support/random.ts'
import { appliedEntry } from '../../../support/server/keystore/applied-entry.ts'

const START_MS = 1_700_000_000_000
const DIRECTORY = 'data/groups/0'
const CONFIG = { members: [], floor: 2, protocol: 8 }

class Replica {
  machine = new StateMachine()
  timeMs = START_MS

  constructor() {
    this.machine.apply(appliedEntry(1, this.timeMs, 'config\r\n', CONFIG))
  }

  /** The log goes on for so long. */
  pass(ms: number): void {
    for (let leftMs = ms; leftMs > 0; leftMs -= ENTRY_GAP_MS_MAX) {
      this.timeMs += Math.min(leftMs, ENTRY_GAP_MS_MAX)
      this.apply('time\r\n')
    }
  }

  /** @returns each reply, and the place that goes with it. */
  apply(body: string): (readonly [reply: string, place: number])[] {
    const heard: (readonly [string, number])[] = []
    const entry = appliedEntry(this.machine.appliedIndex + 1, this.timeMs, body)
    this.machine.apply(entry, ({ line, item }, place) => {
      heard.push([item?.value ? `${line} ${item.value}` : line, place])
    })
    return heard
  }

  open(): number {
    const [[reply, place] = ['', 0]] = this.apply('open\r\n')
    expect(reply).toBe('OPEN')
    return place
  }

  replies(body: string): string[] {
    return this.apply(body).map(([reply]) => reply)
  }

  /** It goes on with what its keystore file has. */
  async restart(): Promise<void> {
    const disk = await emptyDisk(DIRECTORY)
    const { appliedIndex: index, timeMs, flushAtMs, items, sessions } = this.machine
    const times = { index, timeMs, flushAtMs }
    const header = {
      format: 3,
      clusterId: 'c',
      group: 0,
      term: 1,
      ...times,
      config: CONFIG,
    } as const
    const view = items.view()
    await writeKeystore(disk, DIRECTORY, header, view, sessions.encoded())
    view.close()
    const machine = new StateMachine()
    const read = await readKeystore(
      disk,
      `${DIRECTORY}/keystore`,
      (key, item) => machine.restoreItem(key, item),
      (id, text) => machine.sessions.restore(id, text),
    )
    if (read) machine.restore(read)
    expect([...machine.sessions.encoded()]).toEqual([...sessions.encoded()])
    this.machine = machine
  }
}

const run = (line: Partial<Run>, ...commands: string[]) =>
  runLine({ session: 0, run: 1, heard: 0, count: commands.length, ...line }) + commands.join('')

test('a batch is applied once, and a retry gets the same outcomes, even after a restart', async () => {
  const replica = new Replica()
  const session = replica.open()
  replica.apply('set k 7 0 1\r\n5\r\n')
  const body = run({ session }, 'incr k 1\r\n', 'get k exptime=50\r\n', 'void\r\n')
  const first = replica.apply(body)
  expect(first.map(([reply]) => reply)).toEqual(['6', 'VALUE 6', 'VOID'])
  expect(replica.apply(body)).toEqual(first)
  await replica.restart()
  expect(replica.apply(`incr k 10\r\n${body}incr k 10\r\n`).map(([reply]) => reply)).toEqual([
    '16',
    '6',
    'VALUE 6',
    'VOID',
    '26',
  ])
})

test('a batch after a gap, or without a session, is not applied', () => {
  const replica = new Replica()
  const session = replica.open()
  expect(replica.replies(run({ session, run: 2 }, 'set k 0 0 1\r\n1\r\n'))).toEqual(['GAP'])
  expect(replica.replies(run({ session: 9 }, 'set k 0 0 1\r\n1\r\n'))).toEqual(['NO_SESSION'])
  expect(replica.machine.get('k')).toBeUndefined()
  expect(replica.replies(run({ session, run: 1 }, 'set k 0 0 1\r\n1\r\n'))).toEqual(['STORED'])
  expect(replica.replies(run({ session, run: 2 }, 'incr k 1\r\n'))).toEqual(['2'])
})

test('outcomes are kept until the sender acknowledges them', () => {
  const replica = new Replica()
  const session = replica.open()
  const set = 'set k 0 0 1\r\n1\r\n'
  for (const each of [1, 2, 3]) replica.apply(run({ session, run: each, heard: each - 1 }, set))
  expect(
    [1, 2, 3].map((each) => replica.machine.sessions.outcomesOf(session, each)?.length),
  ).toEqual([undefined, undefined, 1])
  expect(replica.replies(run({ session, run: 3, heard: 3 }))).toEqual([])
  expect(replica.machine.sessions.outcomesOf(session, 3)).toBeUndefined()
  expect(replica.replies(run({ session, run: 2 }, set))).toEqual(['HEARD'])
})

test('a session expires after a minute of log time without use', () => {
  const replica = new Replica()
  const [used, idle] = [replica.open(), replica.open()]
  for (const each of [1, 2]) {
    replica.pass(SESSION_MS - 1_000)
    replica.apply(run({ session: used, run: each }, 'flush_all 0\r\n'))
  }
  expect(replica.replies(run({ session: used, run: 3 }, 'flush_all 0\r\n'))).toEqual(['OK'])
  expect(replica.replies(run({ session: idle }, 'flush_all 0\r\n'))).toEqual(['NO_SESSION'])
})

test('batches that are proposed again, late and in any order, apply once each', async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const random = seededRandom(seed)
    const below = (limit: number) => Math.floor(random() * limit)
    const replica = new Replica()
    const session = replica.open()
    let next = 1
    let sum = 0
    const outcomes = new Map<number, string[]>()
    for (let step = 0; step < 200; step++) {
      const number = Math.max(1, next + 1 - below(5))
      // What a run has never changes: here it follows from its number.
      const deltas = Array.from({ length: 1 + (number % 4) }, (_, at) => number + at)
      const commands = deltas.map((delta) => `incr n ${delta} vivify=0 initial=0\r\n`)
      const plain = below(2) === 0 ? 'set other 0 0 1\r\nx\r\n' : ''
      const replies = replica.replies(plain + run({ session, run: number }, ...commands) + plain)
      const own = plain ? replies.slice(1, -1) : replies
      if (number > next) expect(new Set(own)).toEqual(new Set(['GAP']))
      else if (number < next) expect(own).toEqual(outcomes.get(number))
      else {
        for (const [at, delta] of deltas.entries()) {
          sum += next === 1 && at === 0 ? 0 : delta // the first one makes the item
          expect(own[at]).toBe(String(sum))
        }
        outcomes.set(number, own)
        next++
      }
      if (below(40) === 0) await replica.restart()
    }
    expect(next).toBeGreaterThan(20)
  }
})

describe('idempotent client writes', () => {
  const open = (replica: Replica) => {
    const [reply = ''] = replica.replies('open client\r\n')
    expect(reply).toMatch(/^SESSION \d+$/)
    return Number(reply.slice(8))
  }
  const once = (session: number, number: number, heard: number, command: string) =>
    `once ${session} ${number} ${heard}\r\n${command}`

  test('are applied once each, in any order, also after a restart', async () => {
    const replica = new Replica()
    const session = open(replica)
    replica.apply('set n 0 0 1\r\n0\r\n')
    const [third] = replica.apply(once(session, 3, 0, 'incr n 5\r\n'))
    expect(third?.[0]).toBe('5')
    expect(replica.replies(once(session, 1, 0, 'incr n 1\r\n'))).toEqual(['6'])
    await replica.restart()
    expect(replica.apply(once(session, 3, 0, 'incr n 5\r\n'))).toEqual([third])
    const stored = once(session, 2, 0, 'set n 0 0 1\r\n7\r\n')
    expect(replica.replies(stored + stored)).toEqual(['STORED', 'STORED'])
    expect(replica.machine.get('n')?.value.toString()).toBe('7')
  })

  test('are not applied once the client has acknowledged or abandoned them', () => {
    const replica = new Replica()
    const session = open(replica)
    replica.apply(`set n 0 0 1\r\n0\r\n${once(session, 5, 4, 'incr n 1\r\n')}`)
    const [late] = replica.replies(once(session, 4, 0, 'incr n 1\r\n'))
    expect(late).toMatch(/^SERVER_ERROR outcome unknown/)
    expect(replica.replies(once(session, 5, 0, 'incr n 1\r\n'))).toEqual(['1'])
    expect(replica.machine.get('n')?.value.toString()).toBe('1')
  })

  test('need a client session that was used in the last minute', () => {
    const replica = new Replica()
    const [session, ofServer] = [open(replica), replica.open()]
    const write = (id: number, number: number) => once(id, number, 0, 'incr n 1\r\n')
    replica.pass(SESSION_MS)
    expect(replica.replies(write(session, 1))).toEqual(['NOT_FOUND'])
    replica.pass(SESSION_MS)
    expect(replica.replies(write(session, 2))).toEqual(['NOT_FOUND'])
    replica.pass(SESSION_MS + 1_000)
    for (const id of [session, ofServer, 12]) {
      expect(replica.replies(write(id, 1))).toEqual(['SERVER_ERROR session over'])
    }
  })

  test('may be part of a forwarded batch, which also gets their outcomes', () => {
    const replica = new Replica()
    const [session, ofServer] = [open(replica), replica.open()]
    replica.apply('set n 0 0 1\r\n0\r\n')
    const command = once(session, 1, 0, 'incr n 1\r\n')
    expect(replica.replies(run({ session: ofServer }, command, command))).toEqual(['1', '1'])
    expect(replica.replies(run({ session: ofServer }, command, command))).toEqual(['1', '1'])
    expect(replica.replies(run({ session: ofServer, run: 2 }, command))).toEqual(['1'])
    expect(replica.machine.get('n')?.value.toString()).toBe('1')
  })

  test('are bounded in sequence window and in number of sessions', () => {
    const replica = new Replica()
    const session = open(replica)
    const write = (number: number) => once(session, number, 0, 'delete n\r\n')
    expect(replica.replies(write(NUMBERS_AHEAD_MAX))).toEqual(['NOT_FOUND'])
    expect(replica.replies(write(NUMBERS_AHEAD_MAX + 1))[0]).toMatch(/^SERVER_ERROR not stored/)
    for (let count = 1; count < SESSIONS_MAX.clients; count++) open(replica)
    expect(replica.replies('open client\r\n')).toEqual(['SERVER_ERROR too many sessions'])
    expect(replica.replies('open\r\n')).toEqual(['OPEN'])
  })

  test('with too many outcomes, the longest-idle sessions are evicted', () => {
    const replica = new Replica()
    const sessions = Array.from({ length: 20 }, () => {
      const session = open(replica)
      // One burst, such as a cache that is filled at the start: all are sent before any is answered.
      for (let first = 1; first <= NUMBERS_AHEAD_MAX; first += 250) {
        const numbers = Array.from({ length: 250 }, (_, at) => first + at)
        replica.apply(numbers.map((number) => once(session, number, 0, 'delete n\r\n')).join(''))
      }
      replica.pass(1)
      return session
    })
    const again = sessions.map((session) => replica.replies(once(session, 1, 0, 'delete n\r\n'))[0])
    expect(again[0]).toBe('SERVER_ERROR session over')
    expect(again[19]).toBe('NOT_FOUND')
    expect(replica.replies(once(open(replica), 1, 0, 'delete n\r\n'))).toEqual(['NOT_FOUND'])
    // A snapshot encodes all outcomes in one step, so their number bounds that pause.
    const outcomeCounts = [...replica.machine.sessions.encoded()].map(
      ([, text]) => JSON.parse(text).outcomes.length,
    )
    expect(outcomeCounts.length).toBeGreaterThan(3)
    expect(outcomeCounts.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(100_000)
  })

  test('no session expires while the log is unavailable for writes', () => {
    const replica = new Replica()
    const session = open(replica)
    replica.timeMs += 10 * SESSION_MS
    expect(replica.replies(once(session, 1, 0, 'delete n\r\n'))).toEqual(['NOT_FOUND'])
  })

  test('get different session IDs in a re-created cluster', () => {
    const before = open(new Replica())
    const replica = new Replica()
    replica.timeMs += 1
    open(replica)
    expect(replica.replies(once(before, 1, 0, 'delete n\r\n'))).toEqual([
      'SERVER_ERROR session over',
    ])
  })

  test('have session IDs that end in the shard index, so they are unique across shards', () => {
    const [first, second] = [new Replica(), new Replica()]
    const openIn = (replica: Replica, shard: number) =>
      Number(replica.replies(`open client ${shard} 12\r\n`)[0]?.slice(8))
    const ids = [first, second].flatMap((replica, at) =>
      Array.from({ length: 50 }, () => openIn(replica, 10 + at)),
    )
    expect(new Set(ids).size).toBe(100)
    expect(ids.map(shardOfSession)).toEqual(ids.map((_, at) => (at < 50 ? 10 : 11)))
    expect(first.replies(once(ids[50] as number, 1, 0, 'delete n\r\n'))).toEqual([
      'SERVER_ERROR session over',
    ])
  })

  test('wait for the predecessor that they name, unless its key has migrated', () => {
    const replica = new Replica()
    const session = open(replica)
    const second = `once ${session} 2 0 after 1\r\nappend n 0 0 1\r\nb\r\n`
    expect(replica.replies(second)).toEqual([OUT_OF_ORDER])
    replica.apply(once(session, 1, 0, 'set n 0 0 1\r\na\r\n'))
    expect(replica.replies(`${second}${second}get n\r\n`)).toEqual(['STORED', 'STORED', 'VALUE ab'])
    const moved = `${once(session, 3, 0, 'moved\r\n')}once ${session} 4 0 after 3\r\ndelete n\r\n`
    expect(replica.replies(moved)).toEqual([KEY_MOVED_ERROR, OUT_OF_ORDER])
  })

  test('keep a bounded amount of the values that they read, until acknowledged', async () => {
    const replica = new Replica()
    const session = open(replica)
    replica.apply(`set n 0 0 1000000\r\n${'x'.repeat(1_000_000)}\r\n`)
    const hasValue = (number: number, heard = 0) =>
      replica.replies(once(session, number, heard, 'get n exptime=100\r\n'))[0] !== 'VALUE'
    const numbers = [1, 2, 3, 4, 5]
    expect(numbers.map((number) => hasValue(number))).toEqual([true, true, true, true, true])
    await replica.restart()
    expect(numbers.map((number) => hasValue(number))).toEqual([true, true, true, true, false])
    expect([hasValue(6, 5), hasValue(6, 5)]).toEqual([true, true])
  })

  test('opening a session cannot itself be an idempotent write', () => {
    const replica = new Replica()
    const [reply] = replica.replies(once(open(replica), 1, 0, 'open client\r\n'))
    expect(reply).toBe('SERVER_ERROR not stored: not a command')
  })
})

test('the state can be written while a session has read more than its outcomes may keep', async () => {
  const replica = new Replica()
  const value = 'x'.repeat(1_000_000)
  const keys = ['a', 'b', 'c', 'd', 'e']
  for (const key of keys) replica.apply(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
  const gets = keys.map((key) => `get ${key} exptime=100\r\n`)
  expect(replica.apply(run({ session: replica.open() }, ...gets))).toHaveLength(5)
  await replica.restart()
})

test('a sender that acknowledges a huge number of batches causes no delay', () => {
  const { sessions } = new StateMachine()
  sessions.open(1)
  sessions.begin({ session: 1, run: 1, heard: 0, count: 1 })
  sessions.begin({ session: 1, run: 2, heard: 2 ** 48, count: 1 })
  expect(sessions.outcomesOf(1, 1)).toBeUndefined()
})
