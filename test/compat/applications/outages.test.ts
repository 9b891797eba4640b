/**
 * MediaWiki revokes Bob's sessions in its database during each kind of outage, and ignores that it cannot
 * invalidate his cached account. He must stay logged out, and Alice, who is idle, must stay logged in.
 * Each machine has its own database, so all pages come from the first. Each test continues from the previous one.
 */
import { rm } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import type { BridgedMachine } from '../package/bridged-machine.ts'
import { canBootWith } from '../package/debian.ts'
import { logInToWiki, MEDIAWIKI } from './applications.ts'
import type { Browser } from './browser.ts'
import { buildImage } from './machine.ts'
import { Site } from './site.ts'
import { WIKI_HOLD_OFF_MS } from './steps.ts'

const FILE_SYSTEMS_MS = 1_200_000
/** It covers a member's longest wait before another flush. */
const WAIT_MS = 400_000
const ENVIRONMENT = '/etc/raftcached/serve.env'
const STOP = 'systemctl stop --job-mode=ignore-requirements raftcached-serve.{socket,service}'
const START = 'systemctl start --no-block raftcached-serve'
const REVOKE =
  'runuser -u www-data php /usr/share/mediawiki/maintenance/run.php -- invalidateUserSessions --user Bob'

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('outages', defineTests)

function ask(machine: BridgedMachine, request: string): Promise<string> {
  const script = `exec 3<>/dev/tcp/127.0.0.1/11211; printf '${request}\\r\\n' >&3; timeout 10 head -n 1 <&3`
  return machine.try(script).then(({ output }) => output)
}

function defineTests() {
  let directory: string
  let site: Site
  let front: BridgedMachine
  let others: BridgedMachine[]
  let alice: Browser

  beforeAll(async () => {
    directory = makeDirectory()
    site = new Site(directory, { title: '', server: 'raftcached', hasOurSettings: true })
    await site.start(await buildImage(`${directory}/image`))
    ;[front, ...others] = site.machines
    alice = site.newBrowser()
    await MEDIAWIKI.logIn(alice)
    await front.run('raftcached takeover --yes')
  }, FILE_SYSTEMS_MS)

  afterAll(async () => {
    await site.stop()
    await rm(directory, { recursive: true })
  }, FILE_SYSTEMS_MS)

  function scenario(name: string, body: () => Promise<void>): void {
    test(name, { timeout: FILE_SYSTEMS_MS }, async () => {
      onTestFailed(async () =>
        console.log(await front.run('journalctl --lines 40 --unit raftcached-serve')),
      )
      await body()
      expect(await MEDIAWIKI.isLoggedIn(alice)).toBe(true)
    })
  }

  async function awaitReply(
    machine: BridgedMachine,
    request: string,
    reply: string,
  ): Promise<void> {
    await eventually(
      `${reply} at ${machine.name}`,
      async () => (await ask(machine, request)) === reply,
      WAIT_MS,
    )
  }

  const awaitServing = (machine = front): Promise<void> => awaitReply(machine, 'mg absent', 'EN')
  const onAll = (script: string) => Promise.all(site.machines.map((machine) => machine.run(script)))

  /** @param outage Runs `REVOKE`, and ends. @returns whether Bob is still logged in. */
  async function outlasts(outage: () => Promise<unknown>): Promise<boolean> {
    const bob = site.newBrowser()
    await logInToWiki(bob, 'Bob')
    await sleep(WIKI_HOLD_OFF_MS)
    expect(await MEDIAWIKI.isLoggedIn(bob)).toBe(true)
    await outage()
    await awaitServing()
    return MEDIAWIKI.isLoggedIn(bob)
  }

  function revoking(name: string, outage: () => Promise<unknown>): void {
    scenario(`a session stays revoked after ${name}`, async () =>
      expect(await outlasts(outage)).toBe(false),
    )
  }

  /** @returns whether a page that was cached before the change is still there. */
  async function keepsPage(change: () => Promise<unknown>): Promise<boolean> {
    // A replaced item is durable.
    for (const _ of [1, 2]) await awaitReply(front, 'ms page:old 1\\r\\nx', 'HD')
    await change()
    await awaitServing()
    return (await ask(front, 'mg page:old')) === 'HD'
  }

  const stopAndRevoke = (): Promise<string> => front.run(`${STOP}\n${REVOKE}\n${START}`)

  revoking('a stop of the only server', stopAndRevoke)

  scenario('with its whole cache on disk, only cache mode keeps a session revoked', async () => {
    await front.run(
      `sed -i '/VOLATILE_CACHE\\|PERSIST_SESSIONS/d' ${ENVIRONMENT}; systemctl restart raftcached-serve`,
    )
    expect(
      await keepsPage(() =>
        front.run('systemctl stop raftcached-serve; systemctl start raftcached-serve'),
      ),
    ).toBe(true)
    await front.run('raftcached config cache-mode off')
    expect(await outlasts(stopAndRevoke)).toBe(true)
    // The cache still has Bob's outdated token. A new session with that token would end when the item expires.
    await front.run('raftcached config cache-mode on; raftcached client flush')
    expect(await outlasts(stopAndRevoke)).toBe(false)
  })

  scenario(
    'joins, twenty restarts, a restart of all and a package upgrade keep the cache',
    async () => {
      await front.run('raftcached invite > /root/token')
      const token = await front.run('cat /root/token')
      const change = async (): Promise<void> => {
        for (const machine of others) await machine.run(`echo ${token} | raftcached join`)
        for (let at = 0; at < 20; at++)
          await site.machines[at % 3]?.run(
            'raftcached status --wait; systemctl restart raftcached-serve',
          )
        await onAll('raftcached status --wait')
        await onAll('systemctl restart raftcached-serve')
        for (const machine of site.machines)
          await machine.run('raftcached status --wait; dpkg -i /root/raftcached_*.deb')
      }
      expect(await keepsPage(change)).toBe(true)
    },
  )

  scenario('a reboot keeps the cache, unless the server has stopped before it', async () => {
    // A busy host may take longer than the default timeout to boot the machine.
    await front.run(`echo RAFTCACHED_REQUEST_TIMEOUT=120000 >> ${ENVIRONMENT}`)
    expect(await keepsPage(() => front.reboot())).toBe(true)
    const stopAndReboot = async (): Promise<void> => {
      await front.run(`${STOP}\n${REVOKE}`)
      await front.reboot()
    }
    expect(await outlasts(stopAndReboot)).toBe(false)
    await front.run(`sed -i /REQUEST_TIMEOUT/d ${ENVIRONMENT}; systemctl restart raftcached-serve`)
  })

  revoking('a cut', () => front.whileCutOff(() => front.run(`sleep 6\n${REVOKE}`)))

  revoking('a stop of one member', stopAndRevoke)

  revoking('failing starts at an open port', () =>
    front.run(`systemctl stop raftcached-serve
      mount -o bind,ro /var/lib/raftcached-serve /var/lib/raftcached-serve
      ${START}; sleep 6
      ${REVOKE}
      umount /var/lib/raftcached-serve`),
  )

  revoking('the loss of the majority', async () => {
    for (const machine of others) await machine.kill()
    await front.run(`sleep 5\n${REVOKE}`)
    await Promise.all(others.map((machine) => machine.start()))
  })

  revoking('a stop of all servers', async () => {
    await onAll(STOP)
    await front.run(REVOKE)
    await onAll(START)
  })

  revoking('a recovery', async () => {
    for (const machine of others) await machine.kill()
    await front.run(`${STOP}\n${REVOKE}
      raftcached recover --data /var/lib/raftcached-serve --force\n${START}`)
  })
}
