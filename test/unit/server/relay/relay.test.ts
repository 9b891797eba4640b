/** The starting member's side of the relay. See also test/simulation/token/relay.test.ts. */
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import {
  type FakeTarget,
  MEMBERS,
  memberNamed,
  REQUEST_TIMEOUT_MS,
  STORED,
  StartingMember,
} from '../../../support/server/relay.ts'

const UNKNOWN = { kind: 'unknown', why: expect.any(String) }

let member: StartingMember
let relay: StartingMember['relay']
let a: FakeTarget
let b: FakeTarget

beforeEach(() => {
  member = new StartingMember()
  relay = member.relay
  a = member.at('a')
  b = member.at('b')
  a.report()
  b.report()
})

function load(changes: object = {}) {
  const config = { members: MEMBERS }
  const machine = { config, appliedIndex: 50 }
  const raft = { id: 'own', role: 'follower', leaderId: 'a' as string | null, config }
  const replica = { raft, machine, policy: { mayPin: false }, isLoadingSnapshot: false, ...changes }
  member.replica = replica
  return replica
}

function routeAfter(ms: number): string {
  member.pass(ms)
  return relay.routeOf()
}

describe('the target', () => {
  test('changes only for the leader, or when it stops serving', () => {
    const { changeCount } = member
    member.pass(3_000)
    expect([relay.target?.host, member.changeCount]).toEqual(['a', changeCount])
    b.report({ isLeader: true })
    expect(relay.target?.host).toBe('b')
    b.report({ isLeader: false })
    expect(relay.target?.host).toBe('b')
    b.report({ isServing: false })
    expect(relay.target?.host).toBe('a')
    a.report({ isServing: false })
    expect(relay.routeOf()).toBe('wait')
  })

  test('is left once it is silent, and its tunnel is opened again', () => {
    a.state = null
    member.pass(600)
    expect([relay.target?.host, a.isDestroyed]).toEqual(['b', false])
    member.pass(2_000)
    expect([a.isDestroyed, member.dialed]).toEqual([true, ['a', 'b', 'a']])
  })

  test('that stops keeps its tunnel until it has answered the writes', () => {
    const outcomes = member.write()
    a.report({ isServing: false, isStopping: true })
    expect(a.isDestroyed).toBe(false)
    a.answerWrite(0)
    expect([outcomes, a.isDestroyed]).toEqual([[STORED], true])
  })

  test('is not revived by a report that follows the close of its tunnel', () => {
    a.close()
    a.report({ isLeader: true, members: [...MEMBERS, memberNamed('d')] })
    expect([relay.target?.host, member.dialed]).toEqual(['b', ['a', 'b']])
  })

  test('names further candidates, whose number is limited', () => {
    a.report({ members: [...MEMBERS, memberNamed('d')] })
    expect(member.dialed).toEqual(['a', 'b', 'd'])
    for (let port = 1; port < 100; port++) relay.addCandidate({ host: 'e', port })
    expect(member.dialed).toHaveLength(64)
  })
})

describe('a write', () => {
  test('waits until all writes of its connection at the former target have ended', () => {
    const client = new ClientState()
    member.write(client)
    member.write(client)
    expect(relay.routeOf(client)).toBe('relay')
    b.report({ isLeader: true })
    a.answerWrite(0)
    expect([relay.routeOf(client), relay.routeOf(new ClientState())]).toEqual(['wait', 'relay'])
    const { changeCount } = member
    a.answerWrite(1)
    expect([relay.routeOf(client), member.changeCount]).toEqual(['relay', changeCount + 1])
  })

  test('that is lost with its tunnel ends its connection, and is not sent again', () => {
    const endEarly = vi.fn()
    const client = new ClientState({ endEarly })
    member.write(client)
    a.answerWrite(0)
    expect(client.isOrderLost).toBe(false)
    const outcomes = member.write(client)
    a.close()
    member.pass(1_000)
    expect([outcomes, client.isOrderLost]).toEqual([[UNKNOWN], true])
    expect(endEarly).toHaveBeenCalledOnce()
    expect([...b.all('forward'), ...member.at('a').all('forward')]).toEqual([])
  })

  test("gets one outcome, after the target's own timeout", () => {
    const outcomes = member.write()
    member.pass(REQUEST_TIMEOUT_MS)
    expect(outcomes).toEqual([])
    member.pass(200)
    a.answerWrite(0)
    expect(outcomes).toEqual([UNKNOWN])
  })

  test('is refused while its tunnel is congested', () => {
    a.bufferedBytes = 2 ** 27
    expect(member.write()).toMatchObject([{ kind: 'notStored' }])
    expect(a.all('forward')).toEqual([])
  })

  test.each([
    ['is answered', () => a.answerWrite(0), STORED],
    ['times out', () => member.pass(REQUEST_TIMEOUT_MS + 200), UNKNOWN],
  ])('outlasts the end of the relay until it %s', (_, finish, outcome) => {
    const client = new ClientState()
    const outcomes = member.write(client)
    expect(relay.isOver).toBe(false)
    relay.end()
    member.pass(1_000)
    expect([relay.routeOf(client), relay.routeOf(), relay.isOver]).toEqual([
      'wait',
      'replica',
      false,
    ])
    finish()
    expect([outcomes, relay.routeOf(client), relay.isOver]).toEqual([[outcome], 'replica', true])
    member.pass(1_000)
    expect([a.isDestroyed, relay.target, member.time.waitingCount]).toEqual([true, null, 0])
  })
})

describe('the replica', () => {
  test('that keeps up with an outdated snapshot does not serve yet', () => {
    const { machine } = load({ policy: { mayPin: true } })
    expect(routeAfter(100)).toBe('relay')
    machine.appliedIndex = 100
    a.report({ appliedIndex: 140 })
    expect(relay.routeOf()).toBe('replica')
  })

  test('that falls behind again has to reach a new goal', () => {
    const { machine, policy } = load({ policy: { mayPin: true } })
    member.pass(100)
    policy.mayPin = false
    a.report({ appliedIndex: 200 })
    policy.mayPin = true
    machine.appliedIndex = 100
    expect(routeAfter(100)).toBe('relay')
  })

  type Loaded = ReturnType<typeof load>
  test.each<[string, (replica: Loaded) => unknown]>([
    ['has no leader', ({ raft }) => Object.assign(raft, { leaderId: null })],
    ['is no member', ({ machine }) => Object.assign(machine, { config: { members: [] } })],
    ['loads a snapshot', (replica) => Object.assign(replica, { isLoadingSnapshot: true })],
  ])("that has the target's index does not serve while it %s", (_, hinder) => {
    const hindered = load()
    hindered.machine.appliedIndex = 100
    hinder(hindered)
    hindered.policy.mayPin = !hindered.isLoadingSnapshot
    expect(routeAfter(2_000)).toBe('relay')
    load().machine.appliedIndex = 100
    expect(routeAfter(100)).toBe('replica')
  })

  test.each([
    ['of several voters', 'replica', MEMBERS, MEMBERS],
    [
      'as the sole voter',
      'replica',
      [memberNamed('own')],
      [memberNamed('own'), memberNamed('a', false)],
    ],
    ['as a sole voter that the target contradicts', 'relay', [memberNamed('own')], MEMBERS],
  ])('that leads %s gives the route %s', (_, route, members, reported) => {
    a.report({ members: reported })
    load({ raft: { id: 'own', role: 'leader', config: { members } } })
    expect(routeAfter(100)).toBe(route)
  })

  test('that is behind serves only once there has been no target for a second', () => {
    load()
    member.pass(2_000)
    for (const target of [a, b]) target.report({ isServing: false })
    expect([routeAfter(900), routeAfter(100)]).toEqual(['wait', 'replica'])
  })

  test('that is behind serves at once if no tunnel is open, and none is opened afterwards', () => {
    load()
    for (const target of [a, b]) target.close()
    expect(routeAfter(100)).toBe('replica')
    member.pass(1_000)
    expect(member.dialed).toEqual(['a', 'b'])
  })
})

describe('the relay asserts that a write', () => {
  test('has a target', () => {
    relay.end()
    expect(() => member.write()).toThrow('without a target')
  })

  test('is sent once', () => {
    const waiter = waiterOf(new ClientState(), () => {})
    const write = () => relay.write(Buffer.from('delete k\r\n'), waiter)
    write()
    expect(write).toThrow('relayed twice')
    expect(a.all('forward')).toHaveLength(1)
  })

  test('goes where the other writes of its connection are', () => {
    const [relayed, forwarded] = [new ClientState(), new ClientState()]
    member.write(relayed)
    b.report({ isLeader: true })
    expect(() => member.write(relayed)).toThrow('two places (relayedCount 1, openCount 0)')
    forwarded.numberedCount = 1
    expect(() => member.write(forwarded)).toThrow('two places (relayedCount 0, openCount 1)')
  })

  test('follows no unknown outcome', () => {
    const client = new ClientState({ endEarly: () => {} })
    member.write(client)
    a.answerWrite(0, { kind: 'unknown', why: 'no leader' })
    expect(() => member.write(client)).toThrow('after an unknown outcome')
  })
})
