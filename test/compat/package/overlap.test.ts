/** Disturbs overlapping restarts, while a client checks a pipelined counter. overlap.sh names the steps. */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { sampleOf } from '../../support/sample.ts'
import { canBootWith, DEBIAN_13 } from './debian.ts'
import { expectExact } from './exact-counter.ts'
import { formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 900_000 }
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
    ['a single server', bootServer, 0],
    ['a member', bootMember, 1],
  ])('%s', (_, bootMachine, shift) => {
    test('either process can be killed at each step', SLOW, async () => {
      const machine = await bootMachine()
      for (const step of sampleOf(OLD_STEPS, shift))
        await expectExact(machine, `${step}; kill -9 $old || true`)
      for (const step of sampleOf(NEW_STEPS, shift))
        await expectExact(machine, `${step}; kill -9 $new`)
    })

    test('either process can be frozen at each step', SLOW, async () => {
      const machine = await bootMachine()
      const freeze = (pid: string) => `kill -STOP ${pid}; sleep 6; kill -CONT ${pid}`
      const freezesOfOld = [
        ...OLD_STEPS.slice(0, 2).map((step) => `${step}; ${freeze('$old')}`),
        ...OLD_STEPS.slice(2).map((step) => `${step}; kill -STOP $old`),
      ]
      for (const script of sampleOf(freezesOfOld, shift))
        await expectExact(machine, `${script} || true`)
      for (const step of sampleOf(NEW_STEPS, shift))
        await expectExact(machine, `${step}; ${freeze('$new')}`, 0)
    })

    test('a second restart at each step closes no connection', SLOW, async () => {
      const machine = await bootMachine()
      for (const step of sampleOf(STEPS, shift))
        await expectExact(machine, `${step}; ${RESTART}`, 0)
    })

    test('a stop at each step leaves no process behind', SLOW, async () => {
      const machine = await bootMachine()
      const stop = 'systemctl stop raftcached-serve.socket $unit; [ -z "$(servers)" ]'
      for (const step of sampleOf(STEPS, shift))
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
