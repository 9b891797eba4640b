/**
 * Ordering guarantees of a replica and its server under concurrency: writes of one connection
 * across a leader change, the log and the vote file, and successive opens of the data directory.
 * Each test covers a former race.
 */
import { describe, expect, test } from 'vitest'
import { OLDEST_PEER_PROTOCOL, PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { GROUP_COMMANDS_MAX } from '../../../../src/protocol/commands/commands.ts'
import { readKeystoreHeader } from '../../../../src/server/keystore/keystore-file.ts'
import { LogStore } from '../../../../src/server/log/log-store.ts'
import type { WriteOutcome } from '../../../../src/server/peers/peer-outcomes.ts'
import { readerOf } from '../../../../src/server/read/reads.ts'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import {
  CLUSTER,
  DATA,
  LOG,
  Machine,
  Member,
  REQUEST_TIMEOUT_MS,
  SELF,
  VOTE,
} from '../../../support/server/node-harness.ts'

test('a leader accepts no write addressed to one of its earlier terms', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 2)
  await member.becomeLeader(3, 'c')
  await member.hearForward('b', 2, 'first', 'second')
  const results = member.sent('forwardResp').flatMap((answer) => answer.results)
  expect(results.map(({ outcome }) => outcome.kind)).toEqual(['refused', 'refused'])
  expect(member.proposed()).toEqual([])
  await member.hearForward('b', 3, 'third')
  expect(member.proposed()).toEqual(['third'])
})

test('the writes of an entry that another leader replaces are sent to that leader', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 2)
  await member.becomeLeader(3, 'c')
  const outcomes: WriteOutcome[] = []
  for (const name of ['x', 'y', 'z']) member.write(new ClientState(), name, outcomes)
  await member.machine.advance()
  const { lastIndex } = member.replica.raft.log
  expect([lastIndex, member.proposed()]).toEqual([3, ['x', 'y', 'z']])
  const entries = [member.entry(4, 2), member.entry(4, 3)]
  await member.hearAppend('b', 4, { term: 2, index: 1 }, entries, 3)
  await member.machine.advance(50)
  expect([outcomes, member.replica.machine.look('x')]).toEqual([[], undefined])
  expect(member.sent('forward').map(({ to }) => to)).toEqual(['b'])
})

test('replies of an entry may be sent while the rest of it is applied', async () => {
  const outcomes: WriteOutcome[] = []
  const counts: number[] = []
  const onAnswered = () => void counts.push(outcomes.length)
  const member = await Member.start(new Machine(), undefined, onAnswered)
  await member.joinVoters('b', 2)
  await member.becomeLeader(3, 'c')
  for (const name of ['x', 'y', 'z']) member.write(new ClientState(), name, outcomes)
  await member.machine.advance()
  const matchIndex = member.replica.raft.log.lastIndex
  member.replica.receive({ type: 'appendResp', from: 'b', to: SELF, term: 3, matchIndex })
  await member.machine.advance()
  expect(counts).toEqual([1, 2, 3])
})

test("a leader's local writes, but not its reads, wait for the next batch of a busy follower", async () => {
  const member = await Member.start()
  const { machine, replica } = member
  await member.joinVoters('b', 2)
  await member.becomeLeader(3, 'c')
  /** Both have all that there is, so that nothing waits for an acknowledgement. */
  const acknowledge = async () => {
    const matchIndex = replica.raft.log.lastIndex
    for (const from of ['b', 'c']) {
      replica.receive({ type: 'appendResp', from, to: SELF, term: 3, matchIndex })
    }
    await machine.advance(1)
  }
  const namesSent = () => {
    const bodies = member.sent('append').flatMap(({ entries }) => entries.map(({ body }) => body))
    return bodies.flatMap((body) => `${body}`.match(/(?<=^set )\S+/gm) ?? [])
  }
  await acknowledge()
  for (let k = 0; k < 10; k++) {
    await member.hearForward('b', 3, `b${k}`)
    await member.hearForward('b', 3, ...[...'vwxyz'].map((name) => name + k)) // it has a crowd
    await acknowledge()
  }
  namesSent()
  member.write(new ClientState(), 'own')
  await machine.advance()
  expect(namesSent()).toEqual([])
  member.sent('confirm')
  replica.barrier(readerOf(() => {}))
  await machine.advance()
  expect(member.sent('confirm')).toHaveLength(1)
  expect(namesSent()).toEqual([])
  await member.hearForward('b', 3, 'next')
  expect(namesSent()).toEqual(['own', 'next', 'own', 'next'])
  // One that brings nothing more is waited for once, and not for long.
  await acknowledge()
  member.write(new ClientState(), 'alone')
  await machine.advance(4)
  expect(namesSent()).toEqual(['alone', 'alone'])
})

describe('batched sets', () => {
  async function leader() {
    const member = await Member.start()
    await member.joinVoters('b', 2)
    await member.becomeLeader(3, 'c')
    return member
  }
  const applied = (names: string[], index: number) => ({
    kind: 'applied',
    reply: 'STORED',
    index: index * GROUP_COMMANDS_MAX + names.length - 1,
  })

  test('have one outcome, among others of the same entry', async () => {
    const member = await leader()
    const [first, second, third] = [[], [], []] as WriteOutcome[][]
    member.write(new ClientState(), 'a', first)
    expect(member.writeSets(new ClientState(), ['b', 'c', 'd'], second)).toBe(true)
    await member.hearForward('b', 3, 'theirs')
    member.write(new ClientState(), 'e', third)
    await member.machine.advance(10)
    expect(member.proposed()).toEqual(['a', 'b', 'c', 'd', 'theirs', 'e'])
    const { lastIndex } = member.replica.raft.log
    for (const from of ['b', 'c']) {
      member.replica.receive({ type: 'appendResp', from, to: SELF, term: 3, matchIndex: lastIndex })
    }
    await member.machine.advance(10)
    expect(first).toEqual([applied(['a'], 3)])
    expect(second).toEqual([applied(['a', 'b', 'c', 'd'], 3)])
    const results = member.sent('forwardResp').flatMap((answer) => answer.results)
    expect(results.map(({ outcome }) => outcome)).toMatchObject([{ kind: 'applied' }])
    expect(third).toMatchObject([{ kind: 'applied', reply: 'STORED' }])
  })

  test('each count toward the limit of an entry, so no two share a sequence number', async () => {
    const member = await leader()
    const outcomes: WriteOutcome[] = []
    const names = Array.from({ length: 64 }, (_, at) => `name${at}`)
    for (let times = 1; times <= 9; times++) member.writeSets(new ClientState(), names, outcomes)
    await member.machine.advance(10)
    const { log } = member.replica.raft
    const entries = log.slice(3, log.lastIndex, Number.POSITIVE_INFINITY)
    const counts = entries.map(({ body }) => body.toString().split('set ').length - 1)
    expect(counts).toEqual([4 * 64, 4 * 64, 64])
    for (const from of ['b', 'c']) {
      member.replica.receive({
        type: 'appendResp',
        from,
        to: SELF,
        term: 3,
        matchIndex: log.lastIndex,
      })
    }
    await member.machine.advance(10)
    const places = outcomes.map((outcome) => outcome.kind === 'applied' && outcome.index)
    const lastOf = (index: number, count: number) => index * GROUP_COMMANDS_MAX + count * 64 - 1
    const wanted = [3, 4].flatMap((index) => [1, 2, 3, 4].map((count) => lastOf(index, count)))
    expect(places).toEqual([...wanted, lastOf(5, 1)])
  })

  test('are not stored if their entry is replaced, and the next leader does not answer', async () => {
    const member = await leader()
    const outcomes: WriteOutcome[] = []
    member.writeSets(new ClientState(), ['x', 'y', 'z'], outcomes)
    await member.machine.advance()
    const entries = [member.entry(4, 2), member.entry(4, 3)]
    await member.hearAppend('b', 4, { term: 2, index: 1 }, entries, 3)
    expect(outcomes).toEqual([])
    await member.machine.advance(10_000)
    expect(outcomes).toMatchObject([{ kind: 'notStored' }])
  })

  test('have an unknown outcome if no majority confirms them in time', async () => {
    const member = await leader()
    const outcomes: WriteOutcome[] = []
    member.writeSets(new ClientState(), ['x', 'y'], outcomes)
    for (let ms = 0; ms < 2_100; ms += 100) {
      const heard = { term: 3, round: 1e6 }
      for (const from of ['b', 'c'])
        member.replica.receive({ type: 'heartbeatResp', from, to: SELF, ...heard })
      await member.machine.advance(100)
    }
    expect(outcomes).toMatchObject([{ kind: 'unknown' }])
  })

  test('get no second outcome after their timeout, even if they are applied later', async () => {
    const member = await leader()
    const outcomes: WriteOutcome[] = []
    const waiter = waiterOf(new ClientState(), (outcome) => outcomes.push(outcome))
    member.replica.writeSets(Buffer.from('set late 0 0 1\r\nx\r\n'), waiter)
    await member.machine.advance(REQUEST_TIMEOUT_MS + 10)
    expect(outcomes).toMatchObject([{ kind: 'unknown' }])
    const entries = member.replica.raft.log.slice(2, 3, Number.POSITIVE_INFINITY)
    await member.hearAppend('b', 4, { term: 2, index: 1 }, [], 1)
    // Its connection goes on: who waited for the one waits for the next.
    member.replica.write(Buffer.from('set next 0 0 1\r\nx\r\n'), waiter)
    await member.hearAppend('b', 4, { term: 2, index: 1 }, entries, 3)
    expect(member.replica.machine.get('late')).toBeDefined()
    expect(outcomes).toHaveLength(1)
  })

  test('are not accepted as one write by a follower, or ahead of others on their connection', async () => {
    const member = await Member.start()
    const lane = new ClientState()
    await member.joinVoters('b', 2)
    expect(member.writeSets(lane, ['x', 'y'])).toBe(false)
    member.write(lane, 'first')
    await member.machine.advance()
    await member.becomeLeader(3, 'c')
    expect(member.writeSets(lane, ['x', 'y'])).toBe(false)
    expect(member.writeSets(new ClientState(), ['x', 'y'])).toBe(true)
    expect(member.proposed()).toEqual(['x', 'y'])
  })
})

test('a leader logs no write before it has recorded the oldest protocol of its peers', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 2, OLDEST_PEER_PROTOCOL - 1)
  await member.becomeLeader(3, 'c')
  const { raft } = member.replica
  const outcomes: WriteOutcome[] = []
  member.write(new ClientState(), 'x', outcomes)
  member.writeSets(new ClientState(), ['y', 'z'])
  await member.hearForward('b', 3, 'theirs')
  expect(member.proposed()).toEqual([])
  // Member c never answers.
  for (let ms = 0; ms < 500 && outcomes.length === 0; ms += 10) {
    const matchIndex = raft.log.lastIndex
    member.replica.receive({ type: 'appendResp', from: 'b', to: SELF, term: 3, matchIndex })
    await member.machine.advance(10)
  }
  expect(outcomes).toMatchObject([{ kind: 'applied', reply: 'STORED' }])
  expect(raft.log.configAt(3).protocol).toBe(OLDEST_PEER_PROTOCOL)
})

describe('the log and the vote', () => {
  test('entries reach the log before the vote is durable, but no message is sent', async () => {
    const member = await Member.start()
    const { machine } = member
    const written: string[] = []
    machine.disk.onMutation = ({ kind, path }) => {
      const isOther = path.startsWith('data/clock')
      if (kind === 'write' && !isOther) written.push(path.startsWith(LOG) ? LOG : path)
    }
    const release = machine.hold('write', VOTE)
    await member.hearAppend('b', 2, { term: 0, index: 0 }, [member.entry(2, 1)])
    expect(written).toEqual([LOG, VOTE])
    expect(member.replica.raft.log.stableIndex).toBe(1)
    expect(member.sent('appendResp')).toEqual([])
    release()
    await machine.advance()
    expect(member.sent('appendResp')).toMatchObject([{ to: 'b', term: 2, matchIndex: 1 }])
  })

  test('acknowledged entries persist, even if entries were replaced and restored', async () => {
    const member = await Member.start()
    const { machine } = member
    const [first, second, third] = [1, 2, 3].map((index) => member.entry(2, index))
    if (!first || !second || !third) throw new Error('unreachable')

    // While the log syncs three entries of b's, c replaces two of them in a term not yet on disk,
    // and d, which leads after c, brings them back.
    const releaseLog = machine.hold('datasync', LOG)
    await member.hearAppend('b', 2, { term: 0, index: 0 }, [first, second, third])
    const releaseVote = machine.hold('write', VOTE)
    await member.hearAppend('c', 3, first, [member.entry(3, 2)])
    await member.hearAppend('d', 4, first, [second, third, member.entry(4, 4)])

    // The sync ends and the next one, of c's entry, does not; then both terms go to the disk.
    const releaseRest = machine.hold('datasync', LOG)
    releaseLog()
    await machine.advance()
    releaseVote()
    await machine.advance()
    const acks = member.sent('appendResp').filter(({ to }) => to === 'd')
    const acknowledged = Math.max(...acks.map(({ matchIndex }) => matchIndex))

    // Now power is lost, with c's entry in the file behind those it replaces.
    const disk = machine.disk.crash({ contents: 'keep', names: 'keep' })
    releaseRest()
    const { timers } = machine.io
    const { log } = await LogStore.open({
      disk,
      timers,
      directory: LOG,
      clusterId: CLUSTER,
      group: 0,
    })
    const found = await log.read(1, acknowledged, Number.POSITIVE_INFINITY)
    expect(acknowledged).toBeGreaterThan(0)
    expect(found.map(({ term }) => term)).toEqual([2, 2, 2, 4].slice(0, acknowledged))
  })
})

test('a keystore file begun while a term is being saved has the configuration at its index', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 1)
  const { replica, machine } = member
  const { config } = replica.raft
  const learner = { id: 'd', voter: false, cip: 'd', cport: 1, sip: 'd', sport: 2 }
  const grown = { ...config, members: [...config.members, learner] }
  const hearTo = async (lastIndex: number, commitIndex: number, configIndex = 0) => {
    const { last } = replica.raft.log
    const entries = Array.from({ length: lastIndex - last.index }, (_, at) => {
      const index = last.index + 1 + at
      return index === configIndex
        ? member.entry(1, index, { kind: 'config', config: grown })
        : member.entry(1, index)
    })
    await member.hearAppend('b', 1, last, entries, commitIndex)
    await machine.advance(20)
  }
  // More than memory keeps of them: what is applied and old is forgotten with the next turn.
  for (let index = 500; index <= 4_000; index += 500) await hearTo(index, index)
  await hearTo(4_120, 4_000, 4_110)

  const release = machine.hold('write', VOTE)
  const prev = replica.raft.log.last
  replica.receive({
    type: 'append',
    from: 'c',
    to: SELF,
    term: 2,
    prev,
    commitIndex: 4_100,
    entries: [],
  })
  await machine.advance()
  expect([replica.machine.appliedIndex, replica.raft.log.appliedIndex]).toEqual([4_100, 4_100])
  const written = replica.keystore.writeNow()
  await machine.advance()
  release()
  await machine.advance(50)
  await written
  const header = await readKeystoreHeader(machine.disk, `${DATA}/groups/0/keystore`)
  expect([header?.index, header?.config]).toEqual([4_100, config])
})

test('requests are answered in time even while the loop waits for the disk', async () => {
  const member = await Member.start()
  const { replica, machine } = member
  await member.joinVoters('b', 1)
  const release = machine.hold('write', VOTE)
  const prev = replica.raft.log.last
  replica.receive({
    type: 'append',
    from: 'c',
    to: SELF,
    term: 2,
    prev,
    commitIndex: 1,
    entries: [],
  })
  await machine.advance()
  const heard: unknown[] = []
  const outcomes: WriteOutcome[] = []
  member.write(new ClientState(), 'name', outcomes)
  replica.barrier(readerOf((failure) => heard.push(failure)))
  await machine.advance(REQUEST_TIMEOUT_MS + 10)
  expect(outcomes).toMatchObject([{ kind: 'notStored' }])
  expect(heard).toEqual([`no leader confirmed the read within ${REQUEST_TIMEOUT_MS} ms`])
  release()
  await machine.advance(10)
  expect([outcomes.length, heard.length, machine.failures]).toEqual([1, 1, []])
})

test('a leader that stops on a full disk exits, although its vote cannot be saved', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 1)
  await member.becomeLeader(2, 'b')
  const { replica, machine } = member
  const { last } = replica.raft.log
  const route = { from: 'b', to: SELF }
  replica.receive({ type: 'appendResp', ...route, term: 2, matchIndex: last.index })
  await machine.advance()
  machine.disk.isFull = true
  const ended: string[] = []
  void replica.admin.transferLeadership().then(() => ended.push('handOver'))
  await machine.advance()
  replica.receive({ type: 'vote', ...route, term: 3, last, handover: true })
  await machine.advance()
  replica.receive({ type: 'heartbeat', ...route, term: 3, commitIndex: 0, round: 1 })
  await machine.advance()
  void replica.stop().then(() => ended.push('stop'))
  await machine.advance(1_000)
  expect(ended).toEqual(['handOver', 'stop'])
  expect(machine.failures).toEqual([])
})

test('heartbeats are answered while a snapshot waits for the keystore file that is being written', async () => {
  const leader = await Member.start()
  await leader.joinVoters('b', 1)
  const { last } = leader.replica.raft.log
  await leader.hearAppend('b', 1, last, [leader.entry(1, 2), leader.entry(1, 3)], 3)
  await leader.machine.advance(10)
  await leader.replica.keystore.writeNow()
  const KEYSTORE = `${DATA}/groups/0/keystore`
  const piece = leader.machine.disk.bytes(KEYSTORE)

  const member = await Member.start()
  const { replica, machine } = member
  await member.joinVoters('b', 1)
  await member.hearAppend('b', 1, last, [], 1)
  const release = machine.hold('write', KEYSTORE)
  const written = replica.keystore.writeNow()
  await machine.advance(10)
  const snap = { type: 'snap', from: 'b', to: SELF, term: 1, id: 's', size: piece.length } as const
  replica.receive({ ...snap, offset: 0, piece: Buffer.alloc(0) })
  await machine.advance(10)
  replica.receive({ ...snap, offset: 0, piece })
  await machine.advance(10)
  member.sent('heartbeatResp')
  for (let round = 1; round <= 3; round++) {
    replica.receive({ type: 'heartbeat', from: 'b', to: SELF, term: 1, commitIndex: 3, round })
    await machine.advance(10)
  }
  expect(member.sent('heartbeatResp')).toHaveLength(3)
  expect(replica.machine.appliedIndex).toBe(1)
  release()
  await written
  await machine.advance(20)
  expect([replica.machine.appliedIndex, machine.failures]).toEqual([3, []])
})

test.each([
  ['ends in a future term', 1],
  ["contradicts the leader's own entries", 2],
])('a snapshot that %s is dropped', async (_, term) => {
  const source = await Member.start()
  await source.joinVoters('b', 2)
  const { last } = source.replica.raft.log
  await source.hearAppend('b', 2, last, [source.entry(2, 2), source.entry(2, 3)], 3)
  await source.machine.advance(10)
  await source.replica.keystore.writeNow()
  const piece = source.machine.disk.bytes(`${DATA}/groups/0/keystore`)

  const member = await Member.start()
  const { replica, machine } = member
  await member.joinVoters('b', 1)
  await member.hearAppend(
    'b',
    term,
    replica.raft.log.last,
    [member.entry(1, 2), member.entry(1, 3)],
    1,
  )
  const snap = { type: 'snap', from: 'b', to: SELF, term, id: 's', size: piece.length } as const
  for (const chunk of [Buffer.alloc(0), piece, Buffer.alloc(0)]) {
    replica.receive({ ...snap, offset: 0, piece: chunk })
    await machine.advance(20)
  }
  expect([replica.raft.log.last, machine.failures]).toEqual([{ term: 1, index: 3 }, []])
})

describe('a server never opens its data directory twice at once', () => {
  const FORM = { type: 'form', cluster: CLUSTER, founder: '5e5e5e5e', place: 0 } as const
  const REGISTERED = {
    type: 'registered',
    cluster: CLUSTER,
    servers: [],
    place: 0,
    protocol: PROTOCOL,
  } as const

  test('when it has data, whatever a load balancer says meanwhile', async () => {
    const machine = new Machine()
    const before = await machine.startServer()
    machine.receive(FORM)
    await machine.advance()
    await before.stop()

    const release = machine.hold('write', VOTE)
    const starting = machine.startServer()
    await machine.advance()
    machine.receive(REGISTERED)
    machine.receive(FORM)
    await machine.advance()
    release()
    const server = await starting
    await machine.advance()
    expect(machine.disk.openedTwice).toEqual([])
    expect(machine.failures).toEqual([])
    expect(server.replica?.raft.log.last).toEqual({ term: 1, index: 1 })
  })

  test.each([
    ['join, then to form', [REGISTERED, FORM], 0],
    ['form, then to join', [FORM, REGISTERED], 1],
    ['form twice', [FORM, FORM], 1],
  ])('when it is asked to %s, and does the first', async (_, messages, lastIndex) => {
    const machine = new Machine()
    const server = await machine.startServer()
    for (const message of messages) machine.receive(message)
    await machine.advance()
    expect(machine.disk.openedTwice).toEqual([])
    expect(machine.failures).toEqual([])
    expect(server.replica?.raft.log.lastIndex).toBe(lastIndex)
  })

  test('when it has joined and is asked to bootstrap: it first closes the open replica', async () => {
    const machine = new Machine()
    const server = await machine.startServer()
    machine.receive(REGISTERED)
    await machine.advance()
    const joined = server.replica
    machine.receive(FORM)
    await machine.advance()
    expect(machine.disk.openedTwice).toEqual([])
    expect(machine.failures).toEqual([])
    expect(server.replica).not.toBe(joined)
    expect(server.replica?.raft.log.last).toEqual({ term: 1, index: 1 })
  })

  test('so the bootstrapping replica finds the vote that its predecessor was writing', async () => {
    const machine = new Machine()
    const server = await machine.startServer()
    machine.receive(REGISTERED)
    await machine.advance()
    const release = machine.hold('write', VOTE)
    const last = { term: 0, index: 0 }
    const vote = { type: 'vote', from: 'b', to: server.id, term: 5, last, handover: false } as const
    machine.receive({ ...vote, cluster: CLUSTER, group: 0 })
    await machine.advance()
    machine.receive(FORM)
    await machine.advance()
    release()
    await machine.advance()
    expect(server.replica?.raft.log.lastIndex).toBe(1)
    expect(server.replica?.raft.term).toBe(5)
  })

  test('a member that lost its log does not start empty, since it would vote as if it never had one', async () => {
    const machine = new Machine()
    const server = await machine.startServer()
    machine.receive(REGISTERED)
    await machine.advance()
    await server.stop()
    for (const path of machine.disk.files().filter((name) => name.startsWith(LOG))) {
      await machine.disk.remove(path)
    }
    await expect(machine.startServer()).rejects.toThrow('data/groups/0/log is missing')
  })
})

describe('reads', () => {
  test('the reply to any read index request is accepted, however late', async () => {
    const member = await Member.start()
    await member.joinVoters('b', 2)
    const answers: (string | null)[] = []
    member.replica.barrier(readerOf((failure) => void answers.push(failure)))
    await member.machine.advance(150)
    await member.hearLeader('b', 2)
    await member.machine.advance(150)
    const [first, ...others] = member.sent('readIndex')
    expect(others).toHaveLength(1) // asked again, because the answer seemed lost
    const { from, to, term, id } = first ?? { from: '', to: '', term: 0, id: 0 }
    member.replica.receive({ type: 'readIndexResp', from: to, to: from, term, id, index: 0 })
    await member.machine.advance()
    expect(answers).toEqual([null])
  })
})

describe('removals', () => {
  test('a server is removed once its removal commits, and is then told to stop', async () => {
    const member = await Member.start()
    await member.joinVoters('b', 2)
    await member.becomeLeader(3, 'c')
    const { raft } = member.replica
    const acknowledge = async () => {
      const matchIndex = raft.log.lastIndex
      const resp = { type: 'appendResp', to: SELF, term: 3, matchIndex } as const
      for (const from of ['b', 'c']) member.replica.receive({ ...resp, from })
      await member.machine.advance()
    }
    await acknowledge()
    expect(member.replica.admin.remove('c').isOut).toBe(false)
    await member.machine.advance()
    expect(member.replica.admin.remove('c')).toEqual({
      isOut: false,
      why: 'the change is not committed yet',
    })
    expect(member.sent('leave')).toEqual([])
    await acknowledge()
    expect(member.sent('leave').map(({ to }) => to)).toEqual(['c'])
    // The message may have been lost, so a repeated request repeats the message.
    expect(member.replica.admin.remove('c').isOut).toBe(true)
    await member.machine.advance()
    expect(member.sent('leave').map(({ to }) => to)).toEqual(['c'])
  })
})
