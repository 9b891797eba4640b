/** A server that reports to two load balancers. */
import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import type {
  Ack,
  Registration,
  Report,
  ToBalancer,
} from '../../../../src/protocol/cluster/balancer.ts'
import { BalancerLink } from '../../../../src/server/discovery/balancer-link.ts'
import { ownConditions } from '../../../../src/server/service/own-conditions.ts'

const REPORT: Report = {
  id: 'me',
  cip: 'me',
  cport: 1,
  sip: 'me',
  sport: 2,
  cluster: 'c',
  role: 'follower',
  voter: true,
  term: 1,
  leader: null,
  lastTerm: 1,
  lastIndex: 1,
  commitIndex: 1,
  appliedIndex: 1,
  requestCount: 0,
  life: 'this',
}
const BALANCERS = ['first', 'second'].map((host) => ({ host, port: 5001 }))

function known(id: string, cip: string, silentMs: number): Registration {
  return { id, cip, cport: 1, sip: cip, sport: 2, silentMs }
}

function start(report = REPORT) {
  let nowMs = 0
  const sent: { to: string; message: ToBalancer | Ack }[] = []
  const said: string[] = []
  const servers: string[] = []
  const say = (_: object, text: string) => void said.push(text)
  const link = new BalancerLink({
    io: {
      clock: { monotonicMs: () => nowMs, passedMs: () => nowMs, wallMs: () => nowMs },
      timers: { after: () => ({ cancel: () => {} }), soon: () => {} },
    } as unknown as Io,
    logger: { info: say, warn: say, error: say },
    balancers: BALANCERS,
    directory: '/data/me',
    report: () => report,
    send: (message, to) => void sent.push({ message, to: to.host }),
    onForm: () => {},
    onCluster: (_, all) =>
      void servers.splice(0, servers.length, ...all.map(({ id, cip }) => `${id} ${cip}`)),
    onCampaign: () => {},
    onSuperseded: (why) => void said.push(`superseded: ${why}`),
    onCopy: (why) => void said.push(`copy: ${why}`),
  })
  return {
    sent,
    said,
    servers,
    conditions: () => ownConditions([], link.balancers, false),
    after: (ms: number) => {
      nowMs += ms
      link.register()
    },
    refuse: (cluster: string) =>
      link.receive(
        { type: 'registered', cluster, servers: [], place: 0, refused: 'moved on' },
        { host: 'any', port: 1 },
      ),
    refuseCopy: (place: number, copy: string) =>
      link.receive(
        { type: 'registered', cluster: 'c', servers: [], place, refused: 'a copy', copy },
        { host: 'any', port: 1 },
      ),
    hear: (place: number, ...list: Registration[]) =>
      link.receive(
        { type: 'registered', cluster: 'c', servers: list, place },
        { host: 'any', port: 1 },
      ),
  }
}

test('registers with each under its position in the list', () => {
  const { after, sent } = start()
  after(0)
  expect(sent).toMatchObject([
    { to: 'first', message: { type: 'register', place: 0 } },
    { to: 'second', message: { type: 'register', place: 1 } },
  ])
})

test('uses the freshest report about a server that both know, and ages it', () => {
  const { after, hear, servers } = start()
  hear(0, known('a', 'old', 500), known('b', 'there', 0))
  hear(1, known('a', 'new', 100))
  expect(servers.sort()).toEqual(['a new', 'b there'])
  after(1_000)
  hear(0, known('a', 'newest', 600), known('b', 'there', 0)) // the second's news is 1,100 ms old by now
  expect(servers.sort()).toEqual(['a newest', 'b there'])
})

test('logs once which one is unreachable, and once that all are', () => {
  const { after, hear, said } = start()
  after(2_000)
  hear(1)
  after(2_000)
  after(2_000)
  const advice = 'if it runs, allow UDP between that port and --sport, in both directions'
  expect(said).toEqual([
    `load balancer first:5001 does not answer: retrying; ${advice}`,
    `load balancer second:5001 does not answer: retrying; the servers elect a leader themselves; ${advice}`,
  ])
  hear(1)
  expect(said.at(-1)).toBe('load balancer second:5001 answers again')
})

test('ignores messages for a position that is not in the list', () => {
  const { hear, servers } = start()
  hear(7, known('x', 'x', 0))
  expect(servers).toEqual([])
})

test('a server whose cluster was recovered without it is told, one of another cluster is not', () => {
  const { refuse, said } = start()
  const refusal = 'load balancer first:5001 refuses this server: moved on'
  refuse('d')
  refuse('d.1-a')
  expect(said).toEqual([refusal])
  refuse('c.1-a')
  expect(said).toEqual([refusal, 'superseded: moved on'])
})

test('a process refused as a duplicate exits, but a newer one at its address does not', () => {
  const { refuseCopy, said } = start()
  refuseCopy(0, 'before')
  expect(said.filter((text) => text.startsWith('superseded'))).toEqual([])
  refuseCopy(0, 'this')
  expect(said.at(-1)).toBe('copy: a copy')
})

test('the first load balancer that answers decides which process is the duplicate', () => {
  const { refuseCopy, said, after, hear } = start()
  refuseCopy(1, 'this')
  after(4_000)
  hear(0)
  refuseCopy(1, 'this')
  expect(said.filter((text) => text.startsWith('superseded'))).toEqual([])
  after(4_000)
  refuseCopy(1, 'this')
  expect(said.at(-1)).toBe('copy: a copy')
})

test("a refusal by another cluster's load balancer is a condition while it lasts", () => {
  const { refuse, refuseCopy, hear, conditions } = start()
  refuse('d')
  const text = expect.stringContaining('first:5001 belongs to another cluster')
  expect(conditions()).toEqual([{ code: 'foreignData', text }])
  hear(0)
  expect(conditions()).toEqual([])
  refuse('c')
  refuseCopy(1, 'earlier')
  expect(conditions()).toEqual([])
})
