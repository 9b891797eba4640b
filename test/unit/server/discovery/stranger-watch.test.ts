/** What a member does about listed peers that belong to another cluster. */
import { expect, test } from 'vitest'
import { StrangerWatch } from '../../../../src/server/discovery/peer-list/stranger-watch.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'

const STATES = {
  own: { cluster: 'own.1-b', hasLeader: true },
  stranger: { cluster: 'other', hasLeader: false },
  led: { cluster: 'other', hasLeader: true },
  /** Every such name leads to the same process. */
  twin: { cluster: 'other', hasLeader: false, life: 'twin' },
  empty: { cluster: null, hasLeader: false },
}
type Peer = keyof typeof STATES | 'down' | 'hanging'

class Member {
  readonly #timers = new ManualTimers()
  readonly watch: StrangerWatch
  peers: readonly Peer[]
  roundCount = 0
  failureCount = 0
  isDecided = false

  constructor(memberCount: number, peers: readonly Peer[]) {
    this.peers = peers
    const members = Array.from({ length: memberCount }, (_, at) => ({
      voter: memberCount > 2 || at === 0,
    }))
    this.watch = new StrangerWatch({
      io: { timers: this.#timers, clock: this.#timers.clock },
      peerList: { names: ['self', ...peers], askEach: () => this.#askEach() } as never,
      cluster: 'own',
      config: () => ({ members }) as never,
      onFailure: () => this.failureCount++,
    })
    void this.watch.start().then(() => {
      this.isDecided = true
    })
  }

  #askEach(): Promise<object>[] {
    this.roundCount++
    const asked = this.peers.map(async (peer, at) => {
      const name = { host: `peer${at}`, port: 6001 }
      if (peer === 'hanging') return new Promise<object>(() => {})
      if (peer === 'down') return { kind: 'silent', name }
      return { kind: 'answer', name, state: { life: name.host, ...STATES[peer] } }
    })
    return [Promise.resolve({ kind: 'self' }), ...asked]
  }

  async pass(ms: number): Promise<this> {
    const untilMs = this.#timers.nowMs + ms
    do await settle()
    while (this.#timers.fireNext(untilMs))
    return this
  }
}

test.each<[number, Peer[]]>([
  [1, ['led', 'down']],
  [1, ['stranger', 'down']],
  [1, ['stranger', 'stranger']],
  [3, ['stranger', 'stranger']],
  [1, ['stranger', 'stranger', 'down']],
  [2, ['own', 'stranger', 'stranger', 'stranger']],
  [2, ['hanging', 'stranger', 'stranger', 'stranger']],
])('a member of %d stops at its start beside %j', async (memberCount, peers) => {
  const member = await new Member(memberCount, peers).pass(0)
  expect(member.failureCount).toBe(1)
  expect(await member.pass(60_000)).toMatchObject({ failureCount: 1, roundCount: 1 })
})

test.each<[number, Peer[], number]>([
  [1, ['down', 'down'], 0],
  [1, ['empty', 'empty'], 0],
  [3, ['twin', 'twin'], 2],
  [2, ['own', 'led'], 1],
  [3, ['own', 'led'], 1],
  [3, ['down', 'led'], 1],
  [3, ['own', 'down', 'led', 'led'], 2],
])('a member of %d goes on beside %j, and reports %d', async (memberCount, peers, count) => {
  const member = await new Member(memberCount, peers).pass(60_000)
  expect(member).toMatchObject({ failureCount: 0, isDecided: true })
  expect(member.watch.conditions).toHaveLength(count)
})

test.each<[number, Peer[], boolean]>([
  [3, ['own', 'hanging'], true],
  [2, ['own', 'hanging', 'hanging'], false],
  [1, ['own', 'hanging'], false],
])('a member of %d beside %j may start: %s', async (memberCount, peers, isDecided) => {
  expect(await new Member(memberCount, peers).pass(0)).toMatchObject({ isDecided })
})

test.each<[number, Peer[], number]>([
  [1, ['down', 'down'], 21],
  [3, ['own', 'down', 'down', 'down'], 21],
  [2, ['own', 'down'], 2],
  [3, ['down', 'down'], 2],
])('in 5 s, a member of %d beside %j asks %d times', async (memberCount, peers, roundCount) => {
  expect(await new Member(memberCount, peers).pass(5_000)).toMatchObject({ roundCount })
})

test('a sole member that serves stops only for a stranger that keeps its leader', async () => {
  const member = await new Member(1, ['down', 'down']).pass(1_000)
  for (const peer of ['led', 'down', 'led'] as const) {
    member.peers = [peer, 'down']
    await member.pass(2_500)
  }
  expect(member.failureCount).toBe(0)
  expect((await member.pass(1_000)).failureCount).toBe(1)
})

test('a sole member that serves goes on beside one stranger that may be loading', async () => {
  const member = await new Member(1, ['down', 'down']).pass(1_000)
  member.peers = ['stranger', 'down']
  expect((await member.pass(60_000)).failureCount).toBe(0)
  expect(member.watch.conditions).toHaveLength(1)
})

test('an answer that arrives after the stop has no effect', async () => {
  const member = new Member(1, ['led', 'led'])
  member.watch.stop()
  expect(await member.pass(60_000)).toMatchObject({ failureCount: 0, roundCount: 1 })
  expect(member.watch.conditions).toEqual([])
})
