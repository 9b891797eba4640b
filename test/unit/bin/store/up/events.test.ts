import { expect, test } from 'vitest'
import { ClusterEvents } from '../../../../../bin/store/up/events.ts'
import type { ClusterStatus } from '../../../../../src/protocol/cluster/status.ts'
import { withCondition } from '../../../../support/bin/sightings.ts'

/** Three servers, of which the second leads. */
class Story {
  readonly said: string[] = []
  nowMs = 0
  readonly news = new ClusterEvents({
    say: (text) => this.said.push(text),
    monotonicMs: () => this.nowMs,
  })

  constructor() {
    this.role('srv-2', 'leader', 2)
    for (const name of ['srv-1', 'srv-3']) this.role(name, 'follower', 2)
    this.news.becomeReady()
  }

  log(name: string, msg: string, fields: object = {}): void {
    this.news.handleLine(name, JSON.stringify({ level: 30, time: '', name, ...fields, msg }))
  }

  role(name: string, role: 'leader' | 'follower', term: number, isLost = false): void {
    const leader = isLost ? null : 'aaaa'
    this.log(name, 'any wording', { role, term, leader })
  }

  /** @param silent Their ports. */
  look(...silent: number[]): void {
    const members = [1, 2, 3].map((cport) => ({
      note: null,
      id: `${cport}`,
      cport,
      alive: !silent.includes(cport),
    }))
    this.news.handleStatus({ members } as unknown as ClusterStatus, silent.length === 0)
  }
}

test('reports the new leader, the failover time, and when all servers are back', () => {
  const story = new Story()
  story.role('srv-1', 'follower', 2, true)
  story.news.handleEnd('srv-2')
  story.news.reportProblem('srv-2 was ended by SIGKILL: starting it again in 1 s')
  story.nowMs += 45
  story.role('srv-3', 'follower', 3) // it may hear of that first
  story.role('srv-1', 'leader', 3)
  story.look() // a load balancer takes the dead one for alive still
  expect(story.said.splice(0)).toEqual([
    'srv-2 was ended by SIGKILL: starting it again in 1 s',
    'srv-1 leads now, after 45 ms without a leader',
  ])
  story.news.handleStart('srv-2')
  story.role('srv-2', 'follower', 2, true)
  for (let count = 0; count < 2; count++) story.look()
  expect(story.said).toEqual(['all is well again: every server is running'])
})

test('a follower that briefly loses its leader causes no event, and skews no later failover time', () => {
  const story = new Story()
  story.role('srv-1', 'follower', 2, true)
  story.nowMs += 1_000
  story.role('srv-1', 'follower', 2)
  story.nowMs += 60_000
  story.role('srv-2', 'follower', 2, true)
  story.nowMs += 15
  story.role('srv-3', 'leader', 3)
  expect(story.said).toEqual(['srv-3 leads now, after 15 ms without a leader'])
})

test('a server that hangs is named once', () => {
  const story = new Story()
  for (let count = 0; count < 20; count++) story.look(2)
  story.look()
  expect(story.said).toEqual([
    'srv-2 does not answer',
    'all is well again: every server is running',
  ])
})

test('warnings and errors are shown briefly and once; the rest is only logged', () => {
  const story = new Story()
  story.log('srv-1', 'nothing special')
  for (let count = 0; count < 3; count++) story.log('srv-1', 'disk low', { level: 40 })
  story.log('srv-2', 'x'.repeat(1_000), { level: 50 })
  story.news.handleLine('srv-3', 'raftcached addsrv: port 3 of 127.0.0.1 is in use')
  story.news.handleLine('srv-3', '    at Server.start (server.js:1:1)')
  expect(story.said).toHaveLength(3)
  expect(story.said[0]).toBe('srv-1: disk low')
  expect(story.said[1]).toMatch(/^srv-2: x{200,}…$/)
  expect(story.said[2]).toBe('srv-3: port 3 of 127.0.0.1 is in use')
})

test('a removed server is not reported missing', () => {
  const story = new Story()
  const members = [{ id: '1', cport: 1, alive: false, ...withCondition('notMember', 'no member') }]
  for (let count = 0; count < 9; count++) {
    story.news.handleStatus({ members } as unknown as ClusterStatus, false)
  }
  expect(story.said).toEqual([])
})

test('each shard has a leader of its own', () => {
  const story = new Story()
  const news = story.news
  const role = (name: string, shard: number, msg: string, term: number) => {
    story.log(name, msg, {
      role: msg.endsWith('leads') ? 'leader' : 'follower',
      leader: 'aaaa',
      term,
      shard,
    })
  }
  news.becomeReady(false)
  for (const shard of [0, 1]) {
    role(`srv-${4 + shard}`, shard, 'this server leads', 2 + shard)
    role(`srv-${6 + shard}`, shard, 'follows aaaa', 2 + shard)
  }
  story.said.splice(0)
  news.handleEnd('srv-5')
  story.nowMs += 20
  role('srv-7', 1, 'this server leads', 4)
  expect(story.said).toEqual(['srv-7 leads shard 1 now, after 20 ms without a leader'])
})

test('prints startup progress only until the cluster is ready', () => {
  const printed: string[] = []
  const events = new ClusterEvents({ say: (text) => printed.push(text), monotonicMs: () => 0 })
  const log = (msg: string, isStarting?: boolean) =>
    events.handleLine('srv-1', JSON.stringify({ level: 30, msg, isStarting }))
  log('other')
  log('10 %', true)
  events.becomeReady()
  log('20 %', true)
  expect(printed).toEqual(['srv-1: 10 %'])
})
