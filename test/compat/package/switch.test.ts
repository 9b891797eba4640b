/** The switch of a takeover, a join and an undo, while users log in and out hundreds of times a second. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { longTest } from '../../support/long.ts'
import { PYTHON } from '../../support/processes.ts'
import { canBootWith } from './debian.ts'
import { type FleetMachine, formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 600_000 }
const TAKEOVER = 'raftcached takeover --yes --keep memc.sess.key.'
const UNDO = 'raftcached takeover --undo --yes'
const NO_LOSS = { lostLogins: 0, undoneLogouts: 0 }

let userCount = 0

async function underUsers(machine: FleetMachine, work: () => Promise<string>) {
  const program = [PYTHON, join(import.meta.dirname, 'busy-users.py'), `${++userCount}x`]
  const users = spawn('nsenter', [`--net=${machine.network.path}`, ...program], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void users.kill())
  await once(users.stdout, 'data')
  const printed = text(users.stdout)
  const output = await work()
  users.stdin.end()
  expect((await machine.try('nft list ruleset')).output).not.toContain('raftcached')
  return { ...JSON.parse(await printed), output }
}

/** A failure shows the command's output, which says whether the loss was announced. */
async function expectNoLoss(machine: FleetMachine, work: () => Promise<string>) {
  const result = await underUsers(machine, work)
  expect(result, result.output).toMatchObject(NO_LOSS)
}

function fillCache(machine: FleetMachine, count: number): Promise<string> {
  return machine.run(`exec 3<>/dev/tcp/127.0.0.1/11211
    { seq -f 'set views/%.0f 0 0 1 noreply' ${count} | sed 's/$/\\r\\nx\\r/'; echo mn; } >&3; read <&3`)
}

describe.skipIf(!canBootWith('systemd-nspawn'))('a switch under busy users', () => {
  const boot = useFleet()

  test('loses no login and no logout, in a takeover and its undo', SLOW, async () => {
    const machine = await boot()
    await fillCache(machine, 30_000)
    for (const command of [TAKEOVER, UNDO]) {
      const result = await underUsers(machine, () => machine.run(command))
      // A starved machine lists its keys too slowly for a hold, and says so.
      const mayLoseLogins = result.output.includes('New keys from')
      expect(result, result.output).toMatchObject(mayLoseLogins ? { undoneLogouts: 0 } : NO_LOSS)
    }
  })

  longTest("loses nothing in a join, and in a member's undo", SLOW, async () => {
    const [first, second, third] = await Promise.all([boot(), boot(), boot()])
    await formFleet(first, second)
    await expectNoLoss(third, () => third.joinTo(first))
    for (const machine of [third, first]) await expectNoLoss(machine, () => machine.run(UNDO))
  })

  longTest('undoes no logout in a cache that takes long to list', SLOW, async () => {
    const machine = await boot()
    await machine.run("echo '-m 256' >>/etc/memcached.conf; systemctl restart memcached; sleep 1")
    await fillCache(machine, 1_500_000)
    const { undoneLogouts, output } = await underUsers(machine, () => machine.run(TAKEOVER))
    expect(undoneLogouts).toBe(0)
    expect(output).toMatch(/can lose the new keys of.*New keys from/s)
    expect(output).not.toContain('Writes from')
  })

  longTest('loses nothing without nftables, unless a client stays connected', SLOW, async () => {
    const machine = await boot()
    await machine.run('dpkg --remove nftables')
    for (const command of [TAKEOVER, UNDO]) await expectNoLoss(machine, () => machine.run(command))
    const connected = 'exec 3<>/dev/tcp/127.0.0.1/11211'
    const { output } = await machine.try(`${connected}; raftcached takeover --replace`)
    expect(output).toMatch(/undo logouts, because .* nftables.*no terminal to ask/s)
    expect(await machine.run(`${connected}; ${TAKEOVER} --replace`)).toContain('Writes from')
  })

  for (const [step, limit] of [
    ['begins', '500ms'],
    ['is extended', '2000ms'],
  ]) {
    longTest(`opens the port by itself after a kill when the hold ${step}`, SLOW, async () => {
      const machine = await boot()
      await machine.run(`mv /usr/sbin/nft /usr/sbin/nft.real
        echo '#!/bin/sh
        nft.real "$@" && case "$*" in *"timeout ${limit}"*) [ -e /root/killed ] || { touch /root/killed; kill -9 $PPID; } esac
        ' >/usr/sbin/nft; chmod +x /usr/sbin/nft`)
      await expectNoLoss(machine, async () => {
        expect(await machine.try(TAKEOVER)).toMatchObject({ status: 137 })
        await machine.expectSessions('memcached', [machine])
        return machine.run(TAKEOVER)
      })
    })
  }

  longTest('takes over a Unix socket without asking for its connections', SLOW, async () => {
    const machine = await boot()
    const path = '/run/memcached/a-path-that-memcached-truncates.sock'
    await machine.run(`printf -- '-vv\\n-u memcache\\n-s ${path}\\n' >/etc/memcached.conf
      install -d -o memcache /run/memcached; systemctl restart memcached`)
    expect(await machine.run(TAKEOVER)).not.toMatch(/can lose|Writes from/)
    const requests = await machine.run('journalctl --output cat | grep stats')
    expect(requests).toContain('stats settings')
    expect(requests).not.toContain('stats conns')
    await machine.run(`test -S ${path}; raftcached status --server unix:${path}`)
  })
})
