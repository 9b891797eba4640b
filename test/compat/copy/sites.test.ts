/** Django and PHP sites move from memcached and back while they are used. LONG=1: 100,000 sessions each. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { startStandalone } from '../../support/fixtures.ts'
import { longTest } from '../../support/long.ts'
import { seededRandom } from '../../support/random.ts'
import { type Framework, Site } from '../../support/sites/site.ts'
import { startCopy, startRealMemcached } from './servers.ts'

const USER_COUNT = process.env.LONG ? 100_000 : 500
const GROUP_COUNT = 4
const KEEP = ['--keep', ':1:django.contrib.sessions.cache', 'memc.sess.key.']

interface User {
  readonly id: string
  /** What the session holds; - while the user is logged out. */
  value: string
  servers: string
  isPaused: boolean
  visitNumber?: number
}

async function startSite(name: Framework, serverCount: number) {
  const store = await startStandalone(
    '-m',
    '256',
    ...KEEP,
    '--except',
    'memc.sess.key.lock.',
    '--volatile-cache',
  )
  const addresses: string[] = []
  while (addresses.length < serverCount) addresses.push((await startRealMemcached()).address)
  const [ring, earlierRing, back] = [
    addresses.join(),
    addresses.slice(0, 2).join(),
    addresses[0] as string,
  ]
  const sites = new Map<string, Site>()
  for (const servers of new Set([ring, earlierRing, back, store.address])) {
    const settings = (guide: string) =>
      guide.replace(back, servers).replace('persistent = Off', 'persistent = On')
    const site = new Site(name, back, { settings })
    onTestFinished(() => site.stop())
    sites.set(servers, site)
    await site.open('session/check/-', 'x'.repeat(32))
  }
  const request = async ({ id, servers }: User, action: string, value = '-') =>
    (await (sites.get(servers) as Site).open(`session/${action}/${value}`, id)).body
  const forAll = async (act: (user: User) => Promise<unknown>) => {
    for (let first = 0; first < users.length; first += 500)
      await Promise.all(users.slice(first, first + 500).map(act))
  }
  const users = Array.from({ length: USER_COUNT }, (_, at): User => {
    return { id: `u${at}`.padEnd(32, 'x'), value: `${at}`, servers: ring, isPaused: false }
  })
  if (serverCount > 1) {
    await forAll((user) => request({ ...user, servers: earlierRing }, 'login', 'stale'))
    await sleep(3_100)
  }
  await forAll((user) => request(user, 'login', user.value))

  const random = seededRandom(1)
  const wrong: string[] = []
  let requestCount = 0
  const visit = async (user: User, action: string) => {
    const [before, next] = [user.value, `${user.id}:${requestCount++}`]
    user.visitNumber = requestCount
    const found = await request(user, action, next)
    if (action !== 'login' && found !== before) wrong.push(`${user.id} has ${found}, not ${before}`)
    user.value = { login: next, logout: '-', change: found === '-' ? '-' : next }[action] ?? found
  }
  /** @returns the function that ends the traffic. */
  const startTraffic = () => {
    let isRunning = true
    const run = async () => {
      for (; isRunning; await sleep(1)) {
        const at = Math.floor(random() * users.length)
        const user = users[at] as User
        if (user.isPaused) continue
        // As in both frameworks, a login gets a new session.
        if (user.value === '-') {
          await visit(user, 'read')
          const next = { ...user, id: `n${requestCount}`.padEnd(32, 'x') }
          users.push(next)
          await visit(next, 'login')
        } else
          await visit(
            user,
            ['read', 'read', 'change', 'change', 'logout'][Math.floor(5 * random())] as string,
          )
      }
    }
    const running = run()
    return () => {
      isRunning = false
      return running
    }
  }
  const checkAll = () => forAll((user) => visit(user, 'check'))
  return {
    store,
    addresses,
    back,
    users,
    wrong,
    startTraffic,
    checkAll,
    visit,
    requestCount: () => requestCount,
  }
}

const CASES = [
  ['Django', 1],
  ['PHP', 1],
  ['Django', 3],
  ['PHP', 3],
] as const

test.each(CASES)(
  '%s moves from %d servers and back, and no user notices',
  async (name, serverCount) => {
    const { store, addresses, back, users, wrong, startTraffic, checkAll } = await startSite(
      name,
      serverCount,
    )
    const move = async (servers: string, ...args: string[]) => {
      const copy = startCopy(store, ...args, '--follow')
      await copy.caughtUp()
      const stopTraffic = startTraffic()
      for (let left = GROUP_COUNT; users.some((user) => user.servers !== servers); left--) {
        await sleep(300)
        const staying = users.filter((user) => user.servers !== servers)
        const group = staying.slice(0, staying.length / Math.max(1, left))
        for (const user of group) user.isPaused = true
        await sleep(100) // for a request in flight
        await copy.caughtUp()
        for (const user of group) Object.assign(user, { servers, isPaused: false })
      }
      expect((await copy.stop()).code).toBe(0)
      await stopTraffic()
      await checkAll()
      expect(wrong).toEqual([])
    }
    await move(store.address, 'import', '--from-memcached', ...addresses)
    await move(back, 'export', '--to-memcached', back, '--replace')
  },
  900_000,
)

longTest.each(['Django', 'PHP'] as const)(
  '%s switches all users at once, and only recent changes are affected',
  async (name) => {
    const { store, addresses, users, wrong, startTraffic, visit, requestCount } = await startSite(
      name,
      1,
    )
    const copy = startCopy(store, 'import', '--from-memcached', ...addresses, '--follow')
    await copy.caughtUp()
    const startMs = performance.now()
    const stopTraffic = startTraffic()
    await sleep(5_000)
    const rate = Math.round((1_000 * requestCount()) / (performance.now() - startMs))
    await stopTraffic()
    // The worst case: every recent user returns at the moment of the switch, the latest first.
    const { behindMs } = copy.lines.at(-1) ?? {}
    for (const user of users) user.servers = store.address
    const recent = users
      .filter((user) => user.visitNumber)
      .sort((a, b) => (b.visitNumber ?? 0) - (a.visitNumber ?? 0))
    // A visit remembers what it found, but the last pass must bring the latest values.
    for (const user of recent) await visit({ ...user }, 'check')
    const behindCount = wrong.length
    expect((await copy.stop()).code).toBe(0)
    for (const user of recent) await visit(user, 'check')
    console.log(
      `${name}: ${rate} requests per second, passes of ${behindMs} ms, ${behindCount} sessions behind`,
    )
    expect(wrong).toHaveLength(behindCount)
    const isOfAnotherUser = (line: string) =>
      /has [un]\w+:/.test(line) && !line.includes(`has ${line.split(' ')[0]}`)
    expect(wrong.filter(isOfAnotherUser)).toEqual([])
  },
  900_000,
)
