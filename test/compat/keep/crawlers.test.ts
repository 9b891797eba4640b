/**
 * Real Django, Rails and PHP sites at `-m 64`, under crawler sessions of ten times the limit and with
 * a restart halfway. It prints how many users stay logged in. LONG=1 uses smaller sessions, and so more.
 *
 * The frameworks serve all users and a few crawlers. The other crawlers are replayed, with the framework's
 * requests and the value of one of its sessions.
 */
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { memoryOf } from '../../../bench/cache/resident.ts'
import { peakMemoryBytes } from '../../../src/server/limits/peak-memory.ts'
import { withClient } from '../../support/items.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { makeDirectory } from '../../support/processes.ts'
import { Dice } from '../../support/random.ts'
import { ServiceManager } from '../../support/service-manager.ts'
import { APPLICATIONS, ask, drawId, sessionRequest } from '../../support/sites/applications.ts'
import { FRAMEWORKS, type Framework, Site } from '../../support/sites/site.ts'
import { startRealMemcached } from '../copy/servers.ts'
import { dryRun } from './servers.ts'

const MIB = 2 ** 20
const LIMIT_MIB = 64
const MEMCACHED_FLAGS = ['-m', `${LIMIT_MIB}`]
const USER_COUNT = 200
/** Each active user visits once in a round. */
const ROUND_COUNT = 40
const ROUND_BYTES = (10 * LIMIT_MIB * MIB) / ROUND_COUNT
const REAL_CRAWLERS_PER_ROUND = 20
const DATA_BYTES = process.env.LONG ? 500 : 4_000
const REPLAY = { connections: 4, sessionsInFlight: 32 }
/** Between a login and the next page. The store takes requests within a second for one page. */
const READING_MS = 2_000
const TIMEOUT_MS = process.env.LONG ? 1_800_000 : 600_000

interface User {
  readonly cookie: string
  readonly name: string
}

function startSite(framework: Framework, port: number) {
  // Rails compresses large values, so the data is random.
  const dice = new Dice(1)
  const data = String.fromCharCode(
    ...Array.from({ length: DATA_BYTES }, () => dice.integer(33, 126)),
  )
  const worker = new Site(framework, `127.0.0.1:${port}`, { data })
  onTestFinished(() => worker.stop())
  const failures: string[] = []
  const page = async (cookie: string, name: string): Promise<User> => {
    const served = await worker.tryOpen(`home/${name}/menu`, cookie)
    if (served.isServed && !served.errors) return { cookie: served.cookie, name: served.body }
    failures.push(served.errors)
    return { cookie: '-', name: '-' }
  }
  const logIn = async (group: string, count: number): Promise<User[]> => {
    const users: User[] = []
    while (users.length < count) {
      const name = `${group}${users.length}`
      users.push({ ...(await page('-', name)), name })
    }
    return users
  }
  /** @returns those who are still logged in. */
  const visit = async (users: readonly User[]): Promise<User[]> => {
    const staying: User[] = []
    for (const user of users) {
      if ((await page(user.cookie, '-')).name === user.name) staying.push(user)
    }
    return staying
  }
  return { failures, logIn, visit }
}

/** Lets the site use memcached. @returns the flags of the dry run, and the value of a session. */
async function survey(framework: Framework) {
  const { port, stop } = await startRealMemcached(MEMCACHED_FLAGS)
  const site = startSite(framework, port)
  await site.logIn('user', USER_COUNT)
  expect(site.failures).toEqual([])
  const { flags } = await dryRun(port)
  const { prefix, idLength } = APPLICATIONS[framework]
  const value = await withClient(port, async (client) => {
    const line = await client.request('lru_crawler metadump hash\r\n')
    const keys = line.match(/(?<=^key=)\S+/gm)?.map(decodeURIComponent) ?? []
    const key = keys.find((each) => each.startsWith(prefix)) ?? ''
    expect(key, line).toHaveLength(prefix.length + idLength)
    return (await ask(client, [{ verb: 'get', key }]))[0]?.hits[0]?.value ?? ''
  })
  expect(value.length).toBeGreaterThan(DATA_BYTES / 2)
  await stop()
  return { flags, value }
}

/** Creates the sessions of a round. @returns the replies that would have failed a page. */
async function replayCrawlers(framework: Framework, port: number, value: string, dice: Dice) {
  const application = APPLICATIONS[framework]
  const { prefix, idLength, create } = application
  const count = Math.ceil(ROUND_BYTES / (prefix.length + idLength + value.length))
  const ids = Array.from({ length: count }, () => drawId(dice, idLength))
  const failures = new Set<string>()
  const crawl = () =>
    withClient(port, async (client) => {
      while (ids.length > 0) {
        const batch = ids.splice(-REPLAY.sessionsInFlight)
        for (const step of create) {
          const requests = batch.map((id) => sessionRequest(application, step, id, value))
          for (const { line } of await ask(client, requests)) {
            if (!['STORED', 'END', 'DELETED'].includes(line)) failures.add(`${step}: ${line}`)
          }
        }
      }
    })
  await Promise.all(Array.from({ length: REPLAY.connections }, crawl))
  return failures
}

/** @returns the failures, and how many users of each group are logged in at the end. */
async function runSite(
  framework: Framework,
  port: number,
  value: string,
  restart?: () => Promise<void>,
) {
  const { failures, logIn, visit } = startSite(framework, port)
  const dice = new Dice(2)
  let active = await logIn('active', USER_COUNT)
  const idle = await logIn('idle', USER_COUNT)
  const idleSinceLogin = await logIn('once', USER_COUNT)
  await sleep(READING_MS)
  expect(await visit(idle)).toHaveLength(USER_COUNT)
  const browse = async () => {
    active = await visit(active)
    await logIn('crawler', REAL_CRAWLERS_PER_ROUND)
  }
  for (let round = 0; round < ROUND_COUNT; round++) {
    if (round === ROUND_COUNT / 2) await Promise.all([browse(), restart?.()])
    const [refused] = await Promise.all([replayCrawlers(framework, port, value, dice), browse()])
    failures.push(...refused)
  }
  const staying = {
    active: (await visit(active)).length,
    idle: (await visit(idle)).length,
    idleSinceLogin: (await visit(idleSinceLogin)).length,
  }
  return { failures, staying }
}

async function runOnStore(framework: Framework, value: string, flags: readonly string[]) {
  const [port, directory] = [await freePorts(1), makeDirectory()]
  const manager = await ServiceManager.listen(port)
  onTestFinished(async () => {
    await manager.close()
    rmSync(directory, { recursive: true })
  })
  const start = () => manager.start(['serve', '-p', port, ...flags, '--data', directory])
  const peaks: number[] = []
  const stop = async () => {
    peaks.push(memoryOf(manager.pid as number, 'VmHWM'))
    expect(await manager.stop()).toBe(0)
  }
  await start()
  const result = await runSite(framework, port, value, () => stop().then(start))
  await stop()
  return { ...result, peakBytes: Math.max(...peaks) }
}

async function runOnMemcached(framework: Framework, value: string, restarts: boolean) {
  const { port, stop } = await startRealMemcached(MEMCACHED_FLAGS)
  const restart = async () => {
    await stop()
    await startRealMemcached(MEMCACHED_FLAGS, port)
  }
  return (await runSite(framework, port, value, restarts ? restart : undefined)).staying
}

longTest.each(FRAMEWORKS)(
  'under crawlers and a restart, %s fails no page and logs no active user out',
  async (framework) => {
    const { flags, value } = await survey(framework)
    const { failures, staying, peakBytes } = await runOnStore(framework, value, flags)
    const report = (text: string, users: object) =>
      console.log(`${framework}, ${text}: ${JSON.stringify(users)}`)
    const peakMib = Math.round(peakBytes / MIB)
    report(`sessions of ${value.length} bytes, ${flags.join(' ')}, peak ${peakMib} MiB`, staying)
    expect.soft(failures.slice(0, 10)).toEqual([])
    expect.soft(staying.active).toBe(USER_COUNT)
    // test/e2e/resident-memory.test.ts checks that this is the formula of the guide.
    expect.soft(peakBytes).toBeLessThan(peakMemoryBytes(LIMIT_MIB * MIB))
    report('memcached', await runOnMemcached(framework, value, true))
    report('memcached without a restart', await runOnMemcached(framework, value, false))
  },
  TIMEOUT_MS,
)
