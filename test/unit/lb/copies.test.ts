// Goal: of two processes on copies of one data directory the later one ends, and no other process
// ever does, however datagrams come and whatever else happens to machines.
import { describe, expect, test } from 'vitest'
import { Town } from '../../support/lb/town.ts'

const SOON_MS = 3_000
const RECORD = { cluster: 'c', formedBy: null }

function start(...balancers: readonly string[]) {
  const town = new Town()
  for (const name of balancers) town.balancer(name, RECORD)
  const [first, second, third] = town.members('c', 'a', 'b', 'c')
  if (!first || !second || !third) throw new Error('three were asked for')
  town.run(10_000)
  return { town, first, second, third }
}

test('the later of two ends soon, and says where the other one is and what to do', () => {
  const { town, second } = start('lb')
  const copy = town.server('elsewhere', { ...second.data })
  town.run(SOON_MS)
  expect(copy.ended).toBe(
    `server ${second.data.id} runs already, at b:2, /data/b: what is in /data/elsewhere is a copy of its data, and can't be used; to add a server, start this one with an empty data directory`,
  )
  expect(town.servers.filter(({ ended }) => ended)).toEqual([copy])
  town.run(10_000)
  expect(town.servers.filter(({ ended }) => ended)).toEqual([copy])
})

test('status shows that there are two for as long as it is so', () => {
  const { town, second } = start('lb')
  const lb = town.balancers.get('lb')
  const copy = town.server('elsewhere', { ...second.data })
  town.run(SOON_MS)
  expect(lb?.notes().filter(Boolean)).toEqual([
    'runs twice: also at elsewhere:2, /data/elsewhere, on a copy of its data',
  ])
  expect(copy.isRunning).toBe(false)
  town.run(10_000)
  expect(lb?.notes().filter(Boolean)).toEqual([])
})

test('many that start at once from a template: one stays', () => {
  const town = new Town()
  for (const name of ['first', 'second']) town.balancer(name)
  const data = { id: 'template', cluster: null, lastIndex: 0 }
  for (let at = 0; at < 12; at++) town.server(`host${at}`, { ...data })
  town.run(30_000)
  expect(town.servers.filter(({ isRunning }) => isRunning)).toHaveLength(1)
})

test('two load balancers that heard them in another order end one of them', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const town = new Town(noisy(seed))
    for (const name of ['first', 'second']) town.balancer(name, RECORD)
    const data = { id: 'twice', cluster: 'c', lastIndex: 9 }
    for (const host of ['a', 'b']) town.server(host, { ...data })
    town.run(30_000)
    expect(town.servers.filter(({ ended }) => ended)).toHaveLength(1)
  }
})

test('a load balancer that starts later, and hears the copy first, tells them apart', () => {
  const { town, second } = start('lb')
  town.balancers.get('lb')?.stop()
  const copy = town.server('elsewhere', { ...second.data })
  town.run(20_500)
  town.balancer('lb', RECORD)
  town.run(SOON_MS)
  expect(town.servers.filter(({ ended }) => ended)).toEqual([copy])
})

test('a machine that wakes beside the one that took its place ends, not that one', () => {
  const { town, second } = start('lb')
  second.freeze()
  town.run(60_000)
  const next = town.server('elsewhere', { ...second.data })
  town.run(60_000)
  expect(next.ended).toBeNull()
  second.wake()
  town.run(SOON_MS)
  expect(town.servers.filter(({ ended }) => ended)).toEqual([second])
})

describe('no process is taken for a copy', () => {
  test('that started again, however datagrams come', () => {
    for (let seed = 1; seed <= 12; seed++) {
      const net = noisy(seed)
      const town = new Town(net)
      for (const name of ['first', 'second']) town.balancer(name, RECORD)
      town.members('c', 'a', 'b', 'c')
      for (let turn = 0; turn < 12; turn++) {
        town.run(net.delay())
        const running = town.servers.filter(({ isRunning }) => isRunning)
        const victim = running[turn % running.length]
        if (!victim) throw new Error('none runs')
        victim.stop()
        town.run(turn % 3 === 0 ? 0 : net.delay() / 4)
        town.server(victim.host, victim.data)
        if (turn % 5 === 4) town.balancer(turn % 2 ? 'first' : 'second', RECORD)
      }
      town.run(20_000)
      expect(town.servers.filter(({ ended }) => ended)).toEqual([])
    }
  })

  test('that was suspended and wakes', () => {
    const { town, first, second } = start('lb')
    for (const server of [first, second]) server.freeze()
    town.run(60_000)
    for (const server of [first, second]) server.wake()
    town.run(20_000)
    expect(town.servers.filter(({ ended }) => ended)).toEqual([])
  })
})

/** Up to 4 s late, one in ten lost, one in five twice. */
function noisy(seed: number) {
  let state = seed
  const dice = () => {
    state = (state * 48_271) % 2_147_483_647
    return state / 2_147_483_647
  }
  return {
    delay: () => (dice() < 0.2 ? 4_000 * dice() : 20 * dice()),
    isLost: () => dice() < 0.1,
    isDoubled: () => dice() < 0.2,
  }
}
