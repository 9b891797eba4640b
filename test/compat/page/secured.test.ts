/** The web page with a cluster key, TLS and users, during resharding. */
import { once } from 'node:events'
import https from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { connect } from '../../../src/client/client.ts'
import { withLogin } from '../../../src/client/login.ts'
import { addKey, addTls, writeSecret } from '../../support/auth/guarded-cluster.ts'
import { cheapHash } from '../../support/auth/users.ts'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { logIn, startBrowser } from './stage.ts'
import { confirmChange, expectSoon, expectText, openKey, openTab, press } from './tab.ts'

const host = '127.0.0.1'
const SERVERS = 4

longTest(
  'the page reshards a secured cluster to two shards and back',
  { timeout: 300_000 },
  async () => {
    const cluster = await TestCluster.prepare(SERVERS, '--request-timeout', '20000')
    onTestFinished(() => cluster.stop())
    addKey(cluster)
    const { tls } = addTls(cluster)
    const lines = [`ops admin * ${cheapHash('x')}`, `shop write a/* ${cheapHash('x')}`]
    const users = writeSecret(cluster, 'users', 'users 2', ...lines)
    cluster.serversIo = withLogin(cluster.balancerIo, { user: 'ops', password: 'x' })
    const hport = await eventually('ports for HTTP', async () => {
      const port = await freePorts(1 + SERVERS)
      return Math.abs(port - cluster.lbcport) > 2 + 2 * SERVERS && port
    })
    cluster.startBalancer('--hport', `${hport}`)
    for (const [at, server] of cluster.servers.entries()) {
      cluster.startServer(server, '--hport', `${hport + 1 + at}`, '--auth-file', users)
    }
    await cluster.ready(90_000)

    const login = { user: 'shop', password: 'x' }
    const shop = await connect(`${host}:${cluster.lbcport}`, { login, tls, timeoutMs: 30_000 })
    onTestFinished(() => shop.close())
    await Promise.all(Array.from({ length: 1_000 }, (_, at) => shop.set(`a/${at}`, '0')))
    let isOver = false
    const write = async () => {
      for (let count = 0; !isOver; count++) {
        expect(Number(await shop.incr(`a/${count % 8}`, 1))).toBe(1 + Math.floor(count / 8))
        await expect(shop.set(`b/${count}`, '')).rejects.toMatchObject({ code: 'denied' })
        await delay(50)
      }
    }
    const sentences = new Set<string>()
    const listen = async (_: unknown, at: number) => {
      const options = { ...tls, host, port: hport + at, path: '/v1/overview', auth: 'shop:x' }
      while (!isOver) {
        const [reply] = await once(https.get(options), 'response')
        const { verdict, message } = JSON.parse(`${Buffer.concat(await reply.toArray())}`)
        sentences.add(verdict?.sentence ?? message)
        await delay(500)
      }
    }
    const reshard = async () => {
      const browser = await startBrowser()
      onTestFinished(() => browser.close())
      const complaints: string[] = []
      const page = await openTab(browser, complaints)
      await page.goto(`https://${host}:${hport}/`)
      await logIn(page, 'ops', 'x')
      for (const [count, shares] of [
        [2, /Shard 0: 50.0 %.*Shard 1: 50.0 %.*No migration is in progress/],
        [1, /Shard 0: 100.0 %, 1,000 keysNo migration is in progress/],
      ] as const) {
        await press(page, 'Reshard…')
        await page.getByLabel('Number of shards').fill(`${count}`)
        await confirmChange(page, new RegExp(`to ${count} shards`))
        await expectText(page, '#shards').toMatch(shares)
      }
      await expectSoon(() => page.locator('.role', { hasText: /leader|follower/ }).count()).toBe(
        SERVERS,
      )
      await openKey(page, 'a/999', 'a/999')
      expect(complaints).toEqual([])
    }
    const done = reshard().finally(() => {
      isOver = true
    })
    await Promise.all([done, write(), ...Array.from({ length: 1 + SERVERS }, listen)])
    expect(
      [...sentences].filter((each) => /no cluster|No member|only one server/.test(each)),
    ).toEqual([])
  },
)
