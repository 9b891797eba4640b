/**
 * Unmodified applications from Debian's packages go through the steps, and the test prints what
 * their users have seen. Each step continues from the previous one. With the stock client settings,
 * only the restarts are checked. COMPARE=1 runs the other steps with those settings too, and adds memcached.
 * DEATHS=10 runs only the takeover, the growth and ten dead leaders, with the stock settings. It is a
 * measurement, and checks only that the users and the cluster recover.
 *
 * With our settings, a page may fail only if it meets a closed port, or a connection that `kill -9` has
 * broken. LemonLDAP::NG runs without its local session caches, which would hide the store.
 */
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import type { Container } from '../package/container.ts'
import { canBootWith } from '../package/debian.ts'
import { type Application, MEDIAWIKI, SIMPLESAMLPHP } from './applications.ts'
import { type Death, killAndReviveLeader } from './deaths.ts'
import { buildImage } from './machine.ts'
import { addOurSettings, type Column, Site } from './site.ts'
import { STEPS } from './steps.ts'
import { type Cell, formatDeaths, formatTable } from './table.ts'
import type { Visit } from './users.ts'

const SLOW = { timeout: 600_000 }
const FILE_SYSTEMS_MS = 1_200_000
const DEATH_COUNT = Number(process.env.DEATHS ?? 0)
const SHOW_LOGS = `tail /var/log/apache2/error.log
  journalctl --lines 20 --output short-unix --unit raftcached-serve`

const STOCK: Column = {
  title: 'raftcached, stock settings',
  server: 'raftcached',
  hasOurSettings: false,
}
const COLUMNS: readonly Column[] = [
  { title: 'memcached', server: 'memcached', hasOurSettings: false },
  STOCK,
  { title: 'raftcached, our settings', server: 'raftcached', hasOurSettings: true },
]

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('applications', defineTests)

function defineTests() {
  const columns = COLUMNS.filter(({ server }) => server === 'raftcached' || process.env.COMPARE)
  const cells: Cell[] = []
  let directory: string
  let image: Container

  beforeAll(async () => {
    directory = makeDirectory()
    image = await buildImage(directory)
  }, FILE_SYSTEMS_MS)

  afterAll(async () => {
    if (!DEATH_COUNT) process.stdout.write(`${formatTable(columns, cells)}\n`)
    await rm(directory, { recursive: true })
  }, FILE_SYSTEMS_MS)

  if (DEATH_COUNT) {
    const timeout = FILE_SYSTEMS_MS + DEATH_COUNT * SLOW.timeout
    test(`the leader dies ${DEATH_COUNT} times`, { timeout }, () => measureDeaths(directory, image))
    return
  }

  test('MediaWiki and SimpleSAMLphp outlast a pause only with our settings', SLOW, async () => {
    const site = new Site(mkdtempSync(join(directory, 'site-')), STOCK)
    onTestFinished(() => site.stop(), FILE_SYSTEMS_MS)
    await site.start(image)
    // The takeover must find their sessions, because such a pause empties the cache.
    const applications = [MEDIAWIKI, SIMPLESAMLPHP]
    for (const application of applications) await application.logIn(site.newBrowser())
    await site.front.run('raftcached takeover --yes')
    for (const application of applications) {
      expect.soft(await outlastsPause(site, application), application.name).toBe(false)
      addOurSettings(site.front, application)
      await site.front.run('systemctl restart apache2')
      expect.soft(await outlastsPause(site, application), application.name).toBe(true)
    }
  })

  describe.each(columns)('$title', (column) => {
    let site: Site

    beforeAll(async () => {
      site = new Site(mkdtempSync(join(directory, 'site-')), column)
      await site.start(image)
    }, FILE_SYSTEMS_MS)

    afterAll(() => site.stop())

    for (const step of STEPS) {
      if (step.needsRaftcached && column.server === 'memcached') continue
      if (column === STOCK && !step.isRestart && !step.isSetup && !process.env.COMPARE) continue
      test(step.name, SLOW, async ({ onTestFailed }) => {
        onTestFailed(async () => console.log(await site.front.run(SHOW_LOGS)))
        const [outcome, ...experiences] = await site.browseDuring(() => step.run(site))
        for (const experience of experiences) {
          const cell = { column, step, ...outcome, ...experience }
          cells.push(cell)
          if (column.hasOurSettings) expectPromises(cell)
          else if (column === STOCK && step.isRestart) expectNoFault(cell)
        }
      })
    }
  })
}

async function measureDeaths(directory: string, image: Container): Promise<void> {
  const site = new Site(mkdtempSync(join(directory, 'site-')), STOCK)
  onTestFinished(() => site.stop(), FILE_SYSTEMS_MS)
  await site.start(image)
  for (const step of STEPS) if (step.isSetup) await site.browseDuring(() => step.run(site))
  const reads = await site.front.run('raftcached config reads')
  const deaths: Death[] = []
  try {
    while (deaths.length < DEATH_COUNT) deaths.push(await killAndReviveLeader(site))
  } finally {
    process.stdout.write(`${reads}\n\n${formatDeaths(deaths)}\n`)
  }
}

/**
 * The pause lasts for 5.5 s from the page's first request, which is when a socket has unread bytes.
 * An impatient client may have closed that socket by the time of the first look.
 */
async function outlastsPause(site: Site, application: Application): Promise<boolean> {
  const browser = site.newBrowser()
  await application.logIn(browser)
  expect(await application.isLoggedIn(browser)).toBe(true)
  await site.front.run('systemctl kill --signal STOP memcached')
  const hasRequest = `grep -qE ':2BCB \\S+ 0[18] \\S+:0*[1-9A-F]' /proc/net/tcp /proc/net/tcp6`
  const resumed = site.front.run(`trap 'systemctl kill --signal CONT memcached' EXIT
    timeout 30 sh -c "until ${hasRequest}; do sleep 0.02; done"
    sleep 5.5`)
  const isLoggedIn = await application.isLoggedIn(browser).catch(() => false)
  await resumed
  return isLoggedIn
}

function expectNoFault({ application: { name }, browsing, idle }: Cell): void {
  const faults = [...browsing, idle].filter(({ result }) => result !== 'good')
  expect.soft(faults, `the users of ${name}`).toEqual([])
}

function expectPromises(cell: Cell): void {
  const { application, browsing, idle, revoked } = cell
  const { name } = application
  expect.soft(idle, `the idle user of ${name}`).toMatchObject({ result: 'good' })
  const faults = browsing.filter((visit) => visit.result !== 'good' && !isExcused(visit, cell))
  expect.soft(faults, `the browsing user of ${name}`).toEqual([])
  if (revoked?.application === application)
    expect.soft(revoked.isValid, `the revoked session of ${name}`).toBe(false)
}

function isExcused(visit: Visit, cell: Cell): boolean {
  const { application, browsing, outage, hasClosedPort } = cell
  const { fixedTimeoutMs = Infinity, avoidanceMs = 0, hasPersistentConnection } = application
  if (visit.toMs - visit.fromMs >= fixedTimeoutMs) return true
  if (!outage || visit.toMs < outage.fromMs) return false
  if (visit.fromMs <= outage.toMs + (hasClosedPort ? avoidanceMs : 0)) return true
  // Only its next request shows such a client that the connection is broken.
  return hasPersistentConnection && visit === browsing.find(({ fromMs }) => fromMs > outage.toMs)
}
