/** Disturbs overlapping restarts, while a client checks a pipelined counter. overlap.sh names the steps. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { PYTHON } from '../../support/processes.ts'
import { canBootWith, DEBIAN_13 } from './debian.ts'
import { type FleetMachine, formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 900_000 }
const FUNCTIONS = readFileSync(join(import.meta.dirname, 'overlap.sh'), 'utf8')
const RESTART = 'systemctl restart memcached'
const UPGRADE = 'dpkg -i /root/raftcached_*.deb'
const SETTINGS = '/etc/raftcached/serve.env'
const STEPS = ['signalled', 'resigning', 'started', 'loading', 'released', 'exited']
const OLD_STEPS = STEPS.slice(0, -1)
const NEW_STEPS = STEPS.slice(2)

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('on Debian 13', defineTests)

function defineTests() {
  const boot = useFleet(['fa9f6ed'], DEBIAN_13)
  const bootServer = async (release?: string) => {
    const machine = await boot(release)
    await machine.run('raftcached takeover --yes')
    return machine
  }
  const bootMember = async (release?: string) => {
    const machines = await Promise.all([boot(release), boot(release), boot(release)])
    await formFleet(...machines)
    return machines[1]
  }

  describe.each([
    ['a single server', bootServer],
    ['a member', bootMember],
  ])('%s', (_, bootMachine) => {
    test('either process can be killed at each step', SLOW, async () => {
      const machine = await bootMachine()
      for (const step of OLD_STEPS) await expectExact(machine, `${step}; kill -9 $old || true`)
      for (const step of NEW_STEPS) await expectExact(machine, `${step}; kill -9 $new`)
    })

    test('either process can be frozen at each step', SLOW, async () => {
      const machine = await bootMachine()
      const freeze = (pid: string) => `kill -STOP ${pid}; sleep 6; kill -CONT ${pid}`
      await expectExact(machine, `signalled; ${freeze('$old')} || true`)
      await expectExact(machine, `resigning; ${freeze('$old')} || true`)
      for (const step of OLD_STEPS.slice(2))
        await expectExact(machine, `${step}; kill -STOP $old || true`)
      for (const step of NEW_STEPS) await expectExact(machine, `${step}; ${freeze('$new')}`, 0)
    })

    test('a second restart at each step closes no connection', SLOW, async () => {
      const machine = await bootMachine()
      for (const step of STEPS) await expectExact(machine, `${step}; ${RESTART}`, 0)
    })

    test('a stop at each step leaves no process behind', SLOW, async () => {
      const machine = await bootMachine()
      const stop = 'systemctl stop raftcached-serve.socket $unit; [ -z "$(servers)" ]'
      for (const step of STEPS)
        await expectExact(machine, `${step}; ${stop}; systemctl start $unit`)
    })

    test('a bad setting fails the restart, and leaves no process behind', SLOW, async () => {
      await expectExact(
        await bootMachine(),
        `echo RAFTCACHED_MEMORY_LIMIT=much >> ${SETTINGS}; ${RESTART} && exit 1
        [ -z "$(servers)" ]; sed -i '$d' ${SETTINGS}; ${RESTART}`,
      )
    })
  })

  test('the old process serves while the new process starts', SLOW, async () => {
    const machine = await bootServer()
    await machine.run(`${FUNCTIONS}\nstarted; kill -STOP $new`)
    await machine.ask('set page 0 0 1', 'x', 'set memc.sess.key.late 0 0 1', 'x')
    await machine.run(`${FUNCTIONS}\nkill -CONT $(main); settled`)
    expect(await machine.ask('mg page', 'mg memc.sess.key.late')).toBe('EN\r\nHD')
  })

  test('a leader transfers its leadership before the new process starts', SLOW, async () => {
    const machines = await Promise.all([boot(), boot(), boot()])
    await formFleet(...machines)
    const [leader] = machines
    await expectExact(leader, RESTART, 0)
    const log = await leader.run('journalctl --unit raftcached-serve')
    expect(log).toMatch(/asking another server to lead[\s\S]*restarting: serving until/)
  })

  test('a restart of the socket does not overlap', SLOW, async () => {
    const script = 'systemctl restart raftcached-serve.socket; [ ! -e $file ]'
    await expectExact(await bootServer(), script)
  })

  test('without memory for two processes, a restart closes no connection', SLOW, async () => {
    const machine = await bootServer()
    await expectExact(
      machine,
      `sed 's/^MemAvailable:.*/MemAvailable: 50000 kB/' /proc/meminfo > /run/meminfo
      nsenter --mount --target $(main) mount --bind /run/meminfo /proc/meminfo; ${RESTART}`,
      0,
    )
    expect(await machine.run('journalctl --unit raftcached-serve')).toContain('MiB are free')
  })

  test('an upgrade from fa9f6ed closes no connection', SLOW, async () => {
    await expectExact(await bootServer('fa9f6ed'), `${UPGRADE}; ${UPGRADE}`, 0)
  })

  test('a member can be downgraded to fa9f6ed', SLOW, async () => {
    const member = await bootMember('fa9f6ed')
    await expectExact(member, `${UPGRADE}; ${RESTART}`, 0)
    await expectExact(member, 'dpkg -i /root/fa9f6ed.deb')
    await expectExact(member, RESTART, 0)
  })
}

/** Afterwards, exactly one server must run. */
async function expectExact(machine: FleetMachine, script: string, closedMax = Infinity) {
  const since = await machine.run('raftcached status --wait >/dev/null; date +%s')
  const program = join(import.meta.dirname, 'exact-counter.py')
  const client = spawn('nsenter', [`--net=${machine.network.path}`, PYTHON, program], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  onTestFinished(() => void client.kill())
  await once(client.stdout, 'data')
  const printed = text(client.stdout)
  const { status, output } = await machine.try(`${FUNCTIONS}\n${script}\nsettled`)
  client.stdin.end()
  const { errors, closings } = JSON.parse(await printed)
  const log = await machine.run(`journalctl -o short-unix -u raftcached-serve --since @${since}`)
  expect
    .soft({ status, errors, closings: closings.slice(closedMax) }, `${script}\n${output}\n${log}`)
    .toEqual({ status: 0, errors: [], closings: [] })
}
