/**
 * Whichever disks are new, no cluster is bootstrapped while old data may still return. A message
 * names the data to remove, and once it is gone a cluster bootstraps by itself.
 */
import { describe, expect, test } from 'vitest'
import { BalancerNetwork } from '../../support/lb/balancer-network.ts'

const OLD = { cluster: 'old', formedBy: null }
const HOSTS = ['a', 'b', 'c']
const LONG_MS = 60_000
const START_MS = 5_000

describe('all servers are new, and the load balancer is not', () => {
  test.each([OLD, { cluster: 'old', formedBy: 'gone' }])('%o', (record) => {
    const network = new BalancerNetwork()
    const lb = network.balancer('lb', record)
    const servers = HOSTS.map((host) => network.server(host))
    network.run(LONG_MS)
    expect(network.clusters()).toEqual(['none'])
    expect(lb.why()).toMatch(
      /: start the servers that have the data, or wait while they load it; only if it is lost, remove the load balancer's data directory, \/data\/lb, and start it again: a new cluster forms; first check that no server has your data: /,
    )
    for (const { said } of servers) expect(said).toEqual([`load balancer lb:1 says: ${lb.why()}`])
    const next = network.balancer('lb')
    network.run(START_MS)
    expect(next.leader()).toBe(servers[0]?.data.id)
    expect(network.clusters()).toEqual([next.record?.cluster])
  })

  test('though it has run all the time, and the servers come back at once', () => {
    const network = new BalancerNetwork()
    const lb = network.balancer('lb')
    const before = HOSTS.map((host) => network.server(host))
    network.run(START_MS)
    expect(lb.leader()).not.toBeNull()
    for (const server of before) server.stop()
    network.run(500)
    for (const host of HOSTS) network.server(host)
    network.run(LONG_MS)
    expect(network.clusters()).toEqual(['none'])
    expect(lb.why()).toContain('/data/lb')
    const next = network.balancer('lb')
    expect(network.run(START_MS).clusters()).toEqual([next.record?.cluster])
  })

  test('and servers with that data were only late: they go on, and the new ones join', () => {
    const network = new BalancerNetwork()
    const lb = network.balancer('lb', OLD)
    const data = network.data('old', 3)
    for (const host of ['d', 'e']) network.server(host)
    network.run(LONG_MS)
    for (const [at, one] of data.entries()) network.server(HOSTS[at] ?? '', one)
    network.run(START_MS)
    expect(lb.leader()).toBe(data[0]?.id)
    expect(network.clusters()).toEqual(['old'])
  })
})

test('servers that an earlier version let join without data must be wiped too', () => {
  const network = new BalancerNetwork()
  const lb = network.balancer('lb', OLD)
  for (const host of ['a', 'b']) network.server(host, { id: host, cluster: 'old', lastIndex: 0 })
  network.run(LONG_MS)
  expect(lb.why()).toMatch(
    /remove the load balancer's data directory, \/data\/lb, and those of server a at a:1, \/data\/a, server b at b:1, \/data\/b, and start all of them again: a new cluster forms; first check that no server has your data: /,
  )
})

test('only the load balancer is new: it adopts the existing cluster and bootstraps nothing', () => {
  const network = new BalancerNetwork()
  const lb = network.balancer('lb')
  const [first] = network.members('old', ...HOSTS)
  for (const host of ['d', 'e']) network.server(host)
  network.run(START_MS)
  expect(lb.record).toEqual(OLD)
  expect(lb.leader()).toBe(first?.data.id)
  expect(network.clusters()).toEqual(['old'])
})

test('two of three servers are new: they wait for the third and its leader', () => {
  const network = new BalancerNetwork()
  const lb = network.balancer('lb', OLD)
  const [data] = network.data('old', 3)
  network.server('a', data)
  for (const host of ['b', 'c']) network.server(host)
  network.run(LONG_MS)
  expect(network.clusters().sort()).toEqual(['none', 'old'])
  expect(lb.why()).toMatch(
    /1 voters answer, .*; start the servers that are missing, and if the data of most voters seems lost, run "raftcached status" on another machine, and then see "raftcached recover --help"$/,
  )
})

describe('two load balancers', () => {
  test.each([
    ['first', 'second'],
    ['second', 'first'],
  ])('the %s is new, the other one is not, and all servers are new', (fresh, old) => {
    const network = new BalancerNetwork()
    for (const name of ['first', 'second']) network.balancer(name, name === old ? OLD : null)
    for (const host of HOSTS) network.server(host)
    network.run(LONG_MS)
    expect(network.clusters()).toEqual(['none'])
    for (const name of [fresh, old]) {
      expect(network.balancers.get(name)?.why()).toContain(`/data/${old}, and start it again`)
    }
    network.balancer(old)
    network.run(START_MS)
    expect(network.clusters()).toHaveLength(1)
    for (const { record } of network.balancers.values()) {
      expect(record?.cluster).toBe(network.clusters()[0])
    }
  })

  test('one has already chosen a bootstrap server when the other reports an existing cluster', () => {
    const network = new BalancerNetwork()
    network.balancer('first', { cluster: 'new', formedBy: 'a' })
    network.balancer('second', OLD)
    network.server('a', { id: 'a', cluster: null, lastIndex: 0 })
    network.server('b')
    network.run(LONG_MS)
    expect(network.clusters()).toEqual(['none'])
    expect(network.balancers.get('first')?.why()).toContain('/data/second')
    network.balancer('second')
    expect(network.run(START_MS).clusters()).toEqual(['new'])
  })
})

test('unknown servers with data: the load balancer says what to do, and then serves them', () => {
  const network = new BalancerNetwork()
  const lb = network.balancer('lb', OLD)
  const [first] = network.members('other', ...HOSTS)
  network.run(LONG_MS)
  expect(lb.why()).toBe(
    `this load balancer belongs to cluster old, and only servers ${network.servers.map(({ data }) => data.id).join(', ')} of cluster other register: to serve that one, remove the load balancer's data directory, /data/lb, and start it again; first check which cluster has your data: "raftcached status --verbose --server HOST:PORT" shows the cluster and the item count of a running server, and "raftcached log DIR" the latest writes in a data directory`,
  )
  expect(first?.said[0]).toContain('give it a load balancer of its own')
  const next = network.balancer('lb')
  network.run(START_MS)
  expect(next.leader()).toBe(first?.data.id)
})

describe('a cluster and a recovered copy of it', () => {
  test.each([null, { cluster: 'old', formedBy: null }])(
    'the recovered one reports first to a load balancer that starts with %o: no member exits',
    (record) => {
      const network = new BalancerNetwork()
      const lb = network.balancer('lb', record)
      const [recovered] = network.data('old.1-x', 1)
      network.server('x', recovered)
      network.run(300)
      const members = network.members('old', ...HOSTS)
      network.run(60_000)
      expect(members.map(({ ended }) => ended)).toEqual([null, null, null])
      expect(lb.record?.cluster).toBe('old')
      expect(lb.leader()).toBe(members[0]?.data.id)
    },
  )

  test('nothing is bootstrapped while the state is unclear', () => {
    const network = new BalancerNetwork()
    const lb = network.balancer('lb')
    const [recovered] = network.data('old.1-x', 1)
    network.server('x', recovered)
    for (const host of HOSTS) network.server(host)
    network.run(2_500)
    expect(lb.record).toBeNull()
    network.run(START_MS)
    expect(network.clusters()).toEqual(['old.1-x'])
  })
})

test('the bootstrap server is not asked again when it returns without data', () => {
  const network = new BalancerNetwork()
  const lb = network.balancer('lb')
  const [first] = HOSTS.map((host) => network.server(host))
  network.run(START_MS)
  const { cluster = '' } = lb.record ?? {}
  expect(lb.record).toEqual({ cluster, formedBy: null })
  for (const server of network.servers) server.stop()
  network.run(10_000)
  network.server('a', { id: first?.data.id ?? '', cluster: null, lastIndex: 0 }) // an old copy of its disk
  network.run(10_000)
  expect(network.clusters()).toEqual(['none'])
})
