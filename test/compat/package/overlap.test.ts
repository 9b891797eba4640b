/** Disturbs overlapping restarts, while a client checks a pipelined counter. overlap.sh names the steps. */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { sampleOf } from '../../support/sample.ts'
import { PREVIOUS_RELEASE } from './build.ts'
import { canBootWith, OVERLAPPING, type System } from './debian.ts'
import { expectExact, FUNCTIONS } from './exact-counter.ts'
import { formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 900_000 }
const RESTART = 'systemctl restart memcached'
const UPGRADE = 'dpkg -i /root/raftcached_*.deb'
const JOURNAL = 'journalctl --unit raftcached-serve'
const SETTINGS = '/etc/raftcached/serve.env'
const STEPS = ['signalled', 'dismissing', 'started', 'loading', 'released', 'exited']
const OLD_STEPS = STEPS.slice(0, -1)
const NEW_STEPS = STEPS.slice(2)

if (HAS_LONG_TESTS)
  describe.skipIf(!canBootWith('systemd-nspawn')).each(OVERLAPPING)('on systemd %s', defineTests)

function defineTests(_version: string, system: System) {
  const boot = useFleet([PREVIOUS_RELEASE], system)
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

    test('a restart of the socket at each step succeeds', SLOW, async () => {
      const machine = await bootMachine()
      for (const step of [...sampleOf(STEPS, shift), 'started', 'between'])
        await expectExact(machine, `${step}; systemctl restart raftcached-serve.socket`)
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
    const log = await leader.run(JOURNAL)
    expect(log).toMatch(/asking another server to lead[\s\S]*restarting: serving until/)
  })

  test('members that restart together all preload, and close no connection', SLOW, async () => {
    const machines = await Promise.all([boot(), boot(), boot()])
    await formFleet(...machines)
    const script = 'dismissing; grep -x preload $file'
    await Promise.all(machines.map((machine) => expectExact(machine, script, 0)))
  })

  test('a stop between the halves of a restart leaves no process behind', SLOW, async () => {
    const machine = await bootServer()
    const stop = 'systemctl stop raftcached-serve.socket $unit; [ -z "$(servers)" ]'
    await expectExact(machine, `between; ${stop}; systemctl start $unit`)
    // A client would start the service again, so this part has only an idle connection.
    await machine.run(`${FUNCTIONS}
      exec 3<>/dev/tcp/127.0.0.1/11211; between; systemctl stop $unit; timeout 20 cat <&3
      await '[ -z "$(servers)" ]'; systemctl start $unit`)
    expect(await machine.run(JOURNAL)).toContain('the restart has been cancelled')
  })

  test('a server ends with its stand-in, even if it is frozen', SLOW, async () => {
    const machine = await bootServer()
    for (const kill of [
      'kill -9 $(main)',
      'kill -9 $(cat /proc/$(main)/task/*/children)',
      'kill -STOP $old; kill -9 $(main)',
      'kill -STOP $old; systemctl stop $unit; systemctl start $unit',
      'dismissing; kill -9 $stand_in || true',
    ])
      await expectExact(machine, `old=$(server); ${kill}; await "[ ! -e /proc/$old/exe ]"`)
  })

  test('a start ends although its notification is killed', SLOW, async () => {
    const program = '/usr/local/bin/systemd-notify'
    const mark = '/run/raftcached-serve/killed'
    await expectExact(
      await bootServer(),
      `printf '%s\\n' '#!/bin/sh' '[ $1 = --ready ] && mkdir ${mark} && kill -9 $$' \\
        'exec /bin/systemd-notify "$@"' >${program}
      chmod +x ${program}; timeout 60 ${RESTART}; [ -e ${mark} ]`,
      0,
    )
  })

  test('the log names a leftover marker that prevents the overlap', SLOW, async () => {
    const machine = await bootServer()
    const marker = '/etc/raftcached/unfinished'
    for (const text of ['{"procedure":"invite","origin":"standalone"}', 'damaged'])
      await expectExact(machine, `echo '${text}' >${marker}; ${RESTART}; rm ${marker}`, 0)
    const log = await machine.run(JOURNAL)
    expect(log).toMatch(/because \/etc\/raftcached\/unfinished exists.*raftcached invite again/)
    expect(log).toMatch(/because \/etc\/raftcached\/unfinished exists.*remove the file/)
    expect(log).not.toContain('serving until')
  })

  test('without memory for two processes, a restart closes no connection', SLOW, async () => {
    const machine = await bootServer()
    await expectExact(
      machine,
      `sed 's/^MemAvailable:.*/MemAvailable: 50000 kB/' /proc/meminfo > /run/meminfo
      nsenter --mount --target $(server) mount --bind /run/meminfo /proc/meminfo; ${RESTART}`,
      0,
    )
    expect(await machine.run(JOURNAL)).toContain('MiB are free')
  })

  test('an upgrade and the next restart close no connection', SLOW, async () => {
    const machine = await bootServer(PREVIOUS_RELEASE)
    await expectExact(machine, UPGRADE, 0)
    expect(await machine.run(JOURNAL)).toContain('left-over process ')
    await expectExact(machine, 'started; kill -0 $old', 0)
    await machine.expectSessions('raftcached', [machine])
  })

  test("a member's downgrade and the next restart close no connection", SLOW, async () => {
    const member = await bootMember(PREVIOUS_RELEASE)
    await expectExact(member, UPGRADE, 0)
    const log = `${JOURNAL} _PID=$old`
    const downgrade = `old=$(server); dpkg -i /root/${PREVIOUS_RELEASE}.deb; ${log} | grep 'serving until'`
    await expectExact(member, downgrade, 0)
    await expectExact(member, RESTART, 0)
    await expectExact(member, `${UPGRADE}; ${RESTART}`, 0)
    await member.expectSessions('raftcached', [member])
  })
}
