/** A replica that is out of memory or disk space, or has a slow disk, with mock peers. */
import { expect, test } from 'vitest'
import { itemBytes } from '../../../../src/server/keystore/item-store.ts'
import {
  DEFAULT_LIMITS,
  DEFAULT_SLOWNESS,
  type DiskHealth,
  hungMs,
  type Limits,
} from '../../../../src/server/limits/capacity-rules.ts'
import type { WriteOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import type { Payload } from '../../../../src/server/raft/types.ts'
import { readerOf } from '../../../../src/server/read/reads.ts'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import { HEALTHY_DISK } from '../../../support/server/facts.ts'
import { DATA, LOG, Machine, Member, SELF } from '../../../support/server/node-harness.ts'

const GROUP = `${DATA}/groups/0`
const RESERVE = 1_000_000
const PEERS = ['b', 'c']
const WELL: DiskHealth = { ...HEALTHY_DISK, keptBytes: RESERVE }
const LOW: DiskHealth = { ...WELL, room: 'low', freeBytes: 1 }
const NO_DISK: WriteOutcome = { kind: 'notStored', why: 'out of disk space', lacks: 'disk' }
const NO_MEMORY: WriteOutcome = {
  kind: 'notStored',
  why: 'out of memory storing object',
  lacks: 'memory',
}
const KEPT: Limits = { ...DEFAULT_LIMITS, diskReserveBytes: RESERVE }

/** A leader in term 3 of three voters, and what the other two do. */
class Leading {
  readonly member: Member
  readonly machine: Machine
  /** How the disks of those are that answer. */
  readonly peers = new Map<string, DiskHealth>(PEERS.map((id) => [id, WELL]))
  readonly timeoutNow: string[] = []
  term = 3

  private constructor(member: Member) {
    this.member = member
    this.machine = member.machine
  }

  static async start(limits: Limits = KEPT): Promise<Leading> {
    const member = await Member.start(new Machine(), limits)
    await member.joinVoters('b', 2)
    await member.becomeLeader(3, 'c')
    const leading = new Leading(member)
    await leading.pass(1)
    return leading
  }

  /** Time passes, and the peers acknowledge all there is. */
  async pass(ms: number): Promise<void> {
    const { replica } = this.member
    for (let passed = 0; passed < ms; passed += 50) {
      await this.machine.advance(Math.min(50, ms - passed))
      for (const [from, condition] of this.peers) {
        const route = { from, to: SELF, term: this.term }
        replica.receive({ type: 'heartbeatResp', ...route, round: 1e6 })
        replica.receive({ type: 'appendResp', ...route, matchIndex: replica.raft.log.lastIndex })
        replica.receive({ type: 'condition', ...route, ...condition })
      }
      await this.machine.advance()
      this.timeoutNow.push(...this.member.sent('timeoutNow').map(({ to }) => to))
    }
  }

  /** Null where nothing is known yet. */
  async outcomeOf(command: string): Promise<WriteOutcome | null> {
    let found: WriteOutcome | null = null
    const done = (outcome: WriteOutcome) => {
      found = outcome
    }
    this.member.replica.write(Buffer.from(command), waiterOf(new ClientState(), done))
    await this.pass(1)
    return found
  }

  set(key: string, value: string): Promise<WriteOutcome | null> {
    return this.outcomeOf(`set ${key} 0 0 ${value.length}\r\n${value}\r\n`)
  }

  get note(): string | null | undefined {
    return this.member.replica.info.status().members.find(({ id }) => id === SELF)?.note
  }
}

// ---------------------------------------------------------------- disk space

test('a leader without space refuses writes that need some, including forwarded ones', async () => {
  const leading = await Leading.start()
  const { machine, member } = leading
  for (const id of PEERS) leading.peers.set(id, LOW)
  expect(await leading.set('k', 'x')).toMatchObject({ kind: 'applied' })
  machine.disk.roomBytes = RESERVE - 1
  await leading.pass(2_000)

  const { lastIndex } = member.replica.raft.log
  expect(await leading.set('k', 'x')).toEqual(NO_DISK)
  await member.hearForward('b', 3, 'theirs')
  const [answer] = member.sent('forwardResp')
  expect(answer?.results.map(({ outcome }) => outcome)).toEqual([NO_DISK])
  expect(member.replica.raft.log.lastIndex).toBe(lastIndex)
  expect(leading.note).toBe('out of disk space: 976 KiB free, 976 KiB kept')
  expect(leading.timeoutNow).toEqual([])
  const reads: (string | null)[] = []
  member.replica.barrier(readerOf((failure) => void reads.push(failure)))
  await leading.pass(100)
  expect(reads).toEqual([null])

  machine.disk.roomBytes = 2 * RESERVE
  await leading.pass(2_000)
  // Of the three disks two would do.
  expect(await leading.set('k', 'x')).toEqual(NO_DISK)
  leading.peers.set('b', WELL)
  await leading.pass(200)
  expect(await leading.set('k', 'x')).toMatchObject({ kind: 'applied', reply: 'STORED' })
  expect(leading.note).toBeNull()
})

test('commands that free space are accepted while part of the reserve remains', async () => {
  const leading = await Leading.start()
  const { machine } = leading
  for (const id of PEERS) leading.peers.set(id, LOW)
  await leading.set('k', 'x')
  machine.disk.roomBytes = RESERVE - 1
  await leading.pass(2_000)
  expect(await leading.set('k', 'x')).toEqual(NO_DISK)
  expect(await leading.outcomeOf('delete k\r\n')).toMatchObject({ reply: 'DELETED' })
  expect(await leading.outcomeOf('flush_all 0\r\n')).toMatchObject({ reply: 'OK' })
  machine.disk.roomBytes = RESERVE / 3
  await leading.pass(2_000)
  expect(await leading.outcomeOf('flush_all\r\n')).toEqual(NO_DISK)
  expect(await leading.outcomeOf('delete k\r\n')).toMatchObject({ kind: 'applied' })
})

test('a leader counts bytes appended since it polled the disk', async () => {
  const leading = await Leading.start()
  for (const id of PEERS) leading.peers.set(id, LOW)
  leading.machine.disk.roomBytes = RESERVE + 100_000
  await leading.pass(2_000)
  leading.peers.set('b', WELL)
  await leading.pass(200)
  // The data counts as well: it is written once more, into the next keystore.
  expect(await leading.set('a', 'x'.repeat(40_000))).toMatchObject({ kind: 'applied' })
  expect(await leading.set('b', 'x'.repeat(400_000))).toMatchObject({ kind: 'applied' })
  expect(await leading.set('c', 'x')).toEqual(NO_DISK)
})

test('a full leader transfers leadership if a quorum of other servers has space', async () => {
  const leading = await Leading.start()
  const { machine, member } = leading
  await leading.pass(1_000)
  machine.disk.roomBytes = RESERVE - 1
  await leading.pass(500)
  expect(leading.timeoutNow).toHaveLength(1)
  expect(PEERS).toContain(leading.timeoutNow[0])
  await leading.pass(1_000)
  expect(member.replica.raft.role).toBe('follower') // it asked, and stops to lead in any case
})

test('leadership never goes to a server that has no space or does not report it', async () => {
  for (const fit of PEERS) {
    const leading = await Leading.start()
    const other = PEERS.find((id) => id !== fit) ?? ''
    leading.peers.set(other, { ...WELL, slowForMs: 2_000 })
    await leading.pass(1_000)
    leading.machine.disk.roomBytes = RESERVE - 1
    await leading.pass(1_500)
    expect(leading.timeoutNow).toEqual([fit])
  }
})

test('a follower may discard only what others hold, excluding a server that has since lost entries', async () => {
  const leading = await Leading.start()
  const { member } = leading
  leading.peers.set('b', LOW)
  await leading.set('k', 'x')
  const heldWithoutB = async () => {
    member.sent('condition')
    await leading.pass(2_000)
    return member.sent('condition').findLast(({ to }) => to === 'b')?.held?.index
  }
  expect(await heldWithoutB()).toBe(member.replica.raft.log.lastIndex)
  leading.peers.set('c', { ...WELL, owedIndex: 2 })
  expect(await heldWithoutB()).toBe(0)
})

test('a follower low on space refuses writes, accepts internal entries, and stays up', async () => {
  const machine = new Machine()
  const member = await Member.start(machine, KEPT)
  const { raft } = member.replica
  await member.joinVoters('b', 2)
  machine.disk.roomBytes = RESERVE / 2 - 1
  await machine.advance(1_100)
  await member.hearLeader('b', 2)
  expect(member.sent('condition').at(-1)).toMatchObject({ to: 'b', room: 'scarce' })

  const value = 'x'.repeat(RESERVE / 8)
  const command = Buffer.from(`set k 0 0 ${value.length}\r\n${value}\r\n`)
  const set = { kind: 'command', command } as const
  const append = (index: number, payload?: Payload) => {
    const entry = member.entry(2, index, payload)
    return member.hearAppend('b', 2, { term: 2, index: index - 1 }, [entry])
  }
  await append(2, set) // on its way already
  expect(raft.log.lastIndex).toBe(2)
  await append(3, set)
  expect(raft.log.lastIndex).toBe(2)
  await append(3)
  expect(raft.log.lastIndex).toBe(3)
  member.sent('heartbeatResp')
  await member.hearLeader('b', 2)
  expect(member.sent('heartbeatResp')).toHaveLength(1)

  machine.disk.roomBytes = RESERVE / 16 - 1
  await machine.advance(1_100)
  await append(4)
  expect(raft.log.lastIndex).toBe(3)

  machine.disk.roomBytes = 2 * RESERVE
  await machine.advance(1_100)
  await append(4, set)
  expect(raft.log.lastIndex).toBe(4)
  expect(machine.failures).toEqual([])
})

test('with no space left, not even time entries are written', async () => {
  for (const isFull of [false, true]) {
    const leading = await Leading.start()
    for (const id of PEERS) leading.peers.set(id, LOW)
    await leading.outcomeOf('set k 0 3 1\r\nx\r\n')
    if (isFull) leading.machine.disk.roomBytes = RESERVE / 16 - 1
    await leading.pass(2_000)
    const { lastIndex } = leading.member.replica.raft.log
    await leading.pass(3_000)
    expect(leading.member.replica.raft.log.lastIndex > lastIndex).toBe(!isFull)
    expect(leading.member.replica.raft.role).toBe('leader')
    expect(leading.machine.failures).toEqual([])
  }
})

test('something else fills the disk while a keystore file is written', async () => {
  const leading = await Leading.start()
  const { machine, member } = leading
  expect(await leading.set('k', 'x')).toMatchObject({ kind: 'applied' })
  for (const id of PEERS) leading.peers.set(id, LOW) // or one of them would lead
  const release = machine.hold('write', `${GROUP}/keystore`)
  machine.disk.roomBytes = RESERVE - 1
  await leading.pass(1_000) // little room is a reason to write one
  expect(await machine.disk.list(GROUP)).toContain('keystore.tmp')
  machine.disk.roomBytes = 0
  release()
  await leading.pass(1_000)
  expect(machine.failures).toEqual([])
  expect(await machine.disk.list(GROUP)).not.toContain('keystore.tmp')

  machine.disk.roomBytes = 2 * RESERVE
  await leading.pass(1_000)
  for (const id of PEERS) leading.peers.set(id, WELL)
  await leading.pass(1_000)
  expect(await leading.set('k', 'y')).toMatchObject({ kind: 'applied' })
  await member.replica.keystore.writeNow()
  expect(await machine.disk.list(GROUP)).toContain('keystore')
})

// ---------------------------------------------------------------- slow disks

/** The followers commit more than the leader applies ahead of its disk. */
async function outrunDisk(leading: Leading): Promise<void> {
  for (let left = 5; left > 0; left--) await leading.set('k', 'x'.repeat(1_000_000))
}

test('a leader whose slow disk delays nobody stays, until the disk hangs for long', async () => {
  const leading = await Leading.start()
  await leading.pass(DEFAULT_SLOWNESS.graceMs)
  const release = leading.machine.hold('datasync', LOG)
  expect(await leading.set('k', 'x')).toMatchObject({ reply: 'STORED' }) // by the followers
  await leading.pass(2 * DEFAULT_SLOWNESS.graceMs - 300)
  expect(leading.timeoutNow).toEqual([])
  await leading.pass(500)
  expect(leading.timeoutNow).toHaveLength(1)
  release()
})

test('a leader whose disk delays its clients transfers leadership to a follower', async () => {
  const leading = await Leading.start()
  await leading.pass(DEFAULT_SLOWNESS.graceMs)
  const release = leading.machine.hold('datasync', LOG)
  await outrunDisk(leading)
  await leading.pass(DEFAULT_SLOWNESS.slowMs - 100)
  expect(leading.timeoutNow).toEqual([])
  expect(leading.member.replica.raft.role).toBe('leader')
  await leading.pass(300)
  expect(leading.timeoutNow).toHaveLength(1)
  await leading.pass(1_000)
  expect(leading.member.replica.raft.role).toBe('follower')
  release()
})

test('a new leader whose disk hangs does not wait for its grace period to end', async () => {
  const leading = await Leading.start()
  const release = leading.machine.hold('datasync', LOG)
  await outrunDisk(leading)
  await leading.pass(hungMs(DEFAULT_SLOWNESS) - 200)
  expect(leading.timeoutNow).toEqual([])
  await leading.pass(400)
  expect(leading.timeoutNow).toHaveLength(1)
  release()
})

test('a leader whose disk hangs again soon after a transfer transfers leadership again', async () => {
  const leading = await Leading.start()
  for (const round of [1, 2]) {
    await leading.pass(DEFAULT_SLOWNESS.graceMs)
    const release = leading.machine.hold('datasync', LOG)
    await outrunDisk(leading)
    await leading.pass(3_500)
    expect(leading.timeoutNow).toHaveLength(round)
    release()
    await leading.machine.advance()
    await leading.member.becomeLeader(++leading.term, 'c')
  }
})

test('a leader whose disk hangs for long also accepts a successor with a repaired disk', async () => {
  const leading = await Leading.start()
  for (const id of PEERS) leading.peers.set(id, { ...WELL, mendedCount: 1 })
  const release = leading.machine.hold('datasync', LOG)
  await outrunDisk(leading)
  await leading.pass(DEFAULT_SLOWNESS.graceMs + 300)
  expect(leading.timeoutNow).toHaveLength(1)
  release()
})

test('a leader stays while its disk is no slower than those of the others', async () => {
  const leading = await Leading.start()
  await leading.pass(DEFAULT_SLOWNESS.graceMs)
  leading.peers.delete('c') // without it nothing is committed, whoever leads
  const release = leading.machine.hold('datasync', LOG)
  expect(await leading.set('k', 'x')).toBeNull()
  await leading.pass(3_000)
  expect(leading.timeoutNow).toEqual([])
  expect(leading.member.replica.raft.role).toBe('leader')
  expect(leading.note).toMatch(/^slow disk: writes late for \d+\.\d s$/)
  release()
})

test('a slow follower delays no requests', async () => {
  const leading = await Leading.start()
  leading.peers.delete('c')
  expect(await leading.set('k', 'x')).toMatchObject({ kind: 'applied' })
})

// ---------------------------------------------------------------- memory

test('writes past the memory limit are refused; deletes and overwrites continue', async () => {
  const memoryBytes = 2 * itemBytes(1, 100)
  const leading = await Leading.start({ ...KEPT, memoryBytes })
  const { items } = leading.member.replica.machine
  const value = 'x'.repeat(100)
  expect(await leading.set('a', value)).toMatchObject({ reply: 'STORED' })
  expect(await leading.set('b', value)).toMatchObject({ reply: 'STORED' })
  expect(items.bytes).toBe(memoryBytes)
  expect(await leading.set('c', 'x')).toEqual(NO_MEMORY)
  expect(await leading.set('a', `${value}${value}`)).toEqual(NO_MEMORY)
  expect(await leading.set('a', value)).toMatchObject({ reply: 'STORED' })
  await leading.member.hearForward('b', 3, 'theirs')
  const [answer] = leading.member.sent('forwardResp')
  expect(answer?.results.map(({ outcome }) => outcome)).toEqual([NO_MEMORY])
  expect(await leading.outcomeOf('delete a\r\n')).toMatchObject({ reply: 'DELETED' })
  expect(await leading.set('c', 'x')).toMatchObject({ reply: 'STORED' })
  expect(items.bytes).toBe(itemBytes(1, 100) + itemBytes(1, 1))
})

test('a batch of sets is accepted as one write only if all certainly fit', async () => {
  const leading = await Leading.start({ ...KEPT, memoryBytes: 1_000 })
  const { replica } = leading.member
  const outcomes: WriteOutcome[] = []
  const done = (outcome: WriteOutcome) => void outcomes.push(outcome)
  const waiterFor = (count: number) => waiterOf(new ClientState(), done, count)
  const value = 'x'.repeat(200)
  const setsOf = (...keys: string[]) =>
    Buffer.from(keys.map((key) => `set ${key} 0 0 200\r\n${value}\r\n`).join(''))
  expect(replica.writeSets(setsOf('a', 'b', 'c', 'd'), waiterFor(4))).toBe(false)
  expect(replica.writeSets(setsOf('a', 'b'), waiterFor(2))).toBe(true)
  expect(replica.writeSets(setsOf('c', 'd'), waiterFor(2))).toBe(false)
  await leading.pass(50)
  expect(outcomes).toMatchObject([{ kind: 'applied' }])

  leading.machine.disk.roomBytes = RESERVE - 1
  for (const id of PEERS) leading.peers.set(id, LOW)
  await leading.pass(2_000)
  expect(replica.writeSets(setsOf('a', 'b'), waiterFor(2))).toBe(false)
})

test('small values total at most 20 GiB, whatever the available memory', async () => {
  const leading = await Leading.start()
  const { items } = leading.member.replica.machine
  expect(await leading.set('a', 'x'.repeat(100_000))).toMatchObject({ reply: 'STORED' })
  expect(items.smallBytes).toBeLessThan(100)
  expect(await leading.outcomeOf('delete a\r\n')).toMatchObject({ reply: 'DELETED' })
  expect(items.smallBytes).toBe(0)
  let smallBytes = 20 * 2 ** 30 - itemBytes(1, 10) - 100
  Object.defineProperty(items, 'smallBytes', { get: () => smallBytes })
  expect(await leading.set('b', 'x'.repeat(10))).toMatchObject({ reply: 'STORED' })
  smallBytes += 101
  expect(await leading.set('c', 'x'.repeat(10))).toEqual(NO_MEMORY)
})

test('a keystore file is refused if its space has gone since the last poll', async () => {
  const leading = await Leading.start()
  leading.machine.disk.roomBytes = 2 * RESERVE
  await leading.pass(2_000)
  const { replica } = leading.member
  Object.defineProperty(replica.machine.items, 'bytes', { get: () => 10 * RESERVE })
  await expect(replica.keystore.writeNow()).rejects.toThrow('running out of disk space')
})

test('writes in flight count toward the limit', async () => {
  const leading = await Leading.start({ ...KEPT, memoryBytes: 1_000 })
  const outcomes: WriteOutcome[] = []
  const value = 'x'.repeat(200)
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
    const command = Buffer.from(`set ${key} 0 0 200\r\n${value}\r\n`)
    const done = (outcome: WriteOutcome) => void outcomes.push(outcome)
    leading.member.replica.write(command, waiterOf(new ClientState(), done))
  }
  await leading.pass(50)
  expect(outcomes.filter(({ kind }) => kind === 'applied')).toHaveLength(3)
  expect(outcomes.filter((outcome) => 'lacks' in outcome)).toHaveLength(3)
  expect(leading.member.replica.machine.items.bytes).toBeLessThanOrEqual(1_000)
})
