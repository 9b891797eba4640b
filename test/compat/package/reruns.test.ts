/** Procedures that are repeated, killed or made to fail, and those after an upgrade, with systemd and the .deb. */
import { describe, expect, test } from 'vitest'
import type { Overview } from '../../../src/admin/overview.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { PREVIOUS_RELEASE } from './build.ts'
import { canBootWith } from './debian.ts'
import { type FleetMachine, formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 600_000 }
const SETTLE = { timeout: 60_000 }
const TOKEN_FILE = '/etc/raftcached/cluster.token'
const UNDO = 'raftcached takeover --undo --yes'
const UPGRADE = 'dpkg -i /root/raftcached_*.deb'

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('Debian machines', defineTests)

function defineTests() {
  const boot = useFleet(['a38a0b3', PREVIOUS_RELEASE])

  test('a second takeover adds a prefix, unless config has removed that prefix', SLOW, async () => {
    const machine = await boot()
    const command = 'raftcached takeover --yes --keep cart:'
    const afterFlush = () => machine.ask('set cart:1 0 60 1', 'x', 'flush_all', 'mg cart:1')
    await machine.run('raftcached takeover --yes')
    expect(await machine.run(command)).toContain('now also keeps cart:')
    expect(await machine.run(command)).toContain('nothing more has to change')
    await machine.run('systemctl restart memcached')
    expect(await afterFlush()).toMatch(/HD$/)

    await machine.run('raftcached config keep --remove cart:')
    await expectFailure(machine, command, 'raftcached config keep --add cart:')
    expect(await afterFlush()).toMatch(/EN$/)
    await machine.expectSessions('raftcached', [machine])
  })

  test('invite --address moves a member', SLOW, async () => {
    const machines = await Promise.all([boot(), boot()])
    const [first, second] = machines
    const expectMove = async (machine: FleetMachine, sip: string, sport: number) => {
      const command = `raftcached invite --address ${sip}:${sport}`
      await machine.run(command)
      expect((await statusOf(first)).members).toContainEqual(
        expect.objectContaining({ sip, sport }),
      )
      expect(await machine.run(command)).toContain('nothing has changed')
    }
    await formFleet(first)
    await expectMove(first, first.address, 6002)
    await second.joinTo(first)
    await second.network.ip('address add 10.0.0.200/24 dev eth0')
    await expectMove(second, '10.0.0.200', 6001)
    await expectMove(first, first.address, 6003)
    await expectFailure(
      second,
      `raftcached invite --address ${first.address}`,
      'does not have the address',
    )
    for (const machine of machines) await machine.expectSessions('raftcached', machines)
  })

  test(
    'a current token ends a missed key rotation, and an old token changes nothing',
    SLOW,
    async () => {
      const machines = await Promise.all([boot(), boot()])
      const [first, second] = machines
      await formFleet(first, second)
      const oldToken = await first.invite()
      await second.powerOff()
      await first.run(
        `raftcached keygen ${TOKEN_FILE}; sed -i 2d ${TOKEN_FILE}; systemctl restart memcached`,
      )
      await second.start()
      expect(await second.joinTo(first)).toContain('had an outdated key')

      const state = () => second.run(`cat ${TOKEN_FILE}; systemctl show -p MainPID memcached`)
      const before = await state()
      expect(await second.run(`raftcached join ${oldToken}`)).toContain('keeps its own key')
      expect(await state()).toBe(before)
      await second.expectSessions('raftcached', machines)
    },
  )

  test('only a member that listens beyond loopback warns of server lists', SLOW, async () => {
    const [local, open] = await Promise.all([boot(), boot()])
    const advice = /Point each application at its own machine only, here 127\.0\.0\.1:11211, once/
    await open.run(`echo '-l ${open.address}' >> /etc/memcached.conf; systemctl restart memcached`)
    expect(await local.run('raftcached takeover --yes; raftcached invite')).not.toMatch(advice)
    expect(await open.joinTo(local)).toMatch(advice)
    expect(await open.run('raftcached invite')).toMatch(advice)
  })

  test('a join that is killed in its last pass leaves no client waiting', SLOW, async () => {
    const machines = await Promise.all([boot(), boot()])
    const [first, second] = machines
    for (const machine of machines) await machine.run('raftcached takeover --yes')
    const command = `raftcached join ${await first.invite()}`
    await second.runAndKill(command, 'test -e /run/raftcached-serve/staged.sock')
    await second.expectSessions('raftcached', [second])
    await expectOneRerun(second, 'a join', command)
    await second.expectSessions('raftcached', machines)
  })

  test('a join whose switch fails puts memcached back, with its sessions', SLOW, async () => {
    const machines = await Promise.all([boot(), boot()])
    const [first, second] = machines
    await formFleet(first)
    const command = `raftcached join ${await first.invite()}`
    for (const section of ['Socket', 'Service']) {
      const directory = `/etc/systemd/system/raftcached-serve.${section.toLowerCase()}.d`
      // The name sorts after the join's drop-in, so the start fails after memcached has stopped.
      const dropIn = `${directory}/zzz-broken.conf`
      await second.run(
        `mkdir -p ${directory}; printf '[${section}]\\nExecStartPre=false\\n' > ${dropIn}`,
      )
      await expectFailure(second, command, 'memcached is back in service')
      await second.expectSessions('memcached', [second])
      await second.run(`test ! -e ${TOKEN_FILE}; rm ${dropIn}`)
    }
    await second.run(command)
    await second.expectSessions('raftcached', machines)
  })

  test('a killed undo of a member needs one rerun', SLOW, async () => {
    const machines = await Promise.all([boot(), boot()])
    const [first, second] = machines
    await formFleet(first)
    // The member leaves its cluster between the two stops.
    for (const unit of ['raftcached-serve.socket', 'raftcached-serve.service']) {
      await second.joinTo(first)
      await second.runAndKill(UNDO, `! systemctl --quiet is-active ${unit}`)
      await expectOneRerun(second, 'an undo', UNDO)
      await second.expectSessions('memcached', machines)
      expect((await statusOf(first)).members).toHaveLength(1)
    }
  })

  test(
    "leave ends the backups, and the last machine's can be killed near its end",
    SLOW,
    async () => {
      const machines = await Promise.all([boot(), boot()])
      const [first, second] = machines
      const backupState = (machine: FleetMachine) =>
        machine.run('systemctl show --value -p ActiveState,UnitFileState raftcached-backup')
      await formFleet(first, second)
      for (const machine of machines) await machine.run('systemctl enable --now raftcached-backup')
      await second.run('raftcached leave')
      expect(await backupState(second)).toBe('inactive\ndisabled')

      await first.runAndKill('raftcached leave', `test ! -e ${TOKEN_FILE}`)
      await expectOneRerun(first, 'a leave', 'raftcached leave')
      await expectFailure(first, `: </dev/tcp/${first.address}/6001`, 'refused')
      expect(await backupState(first)).toBe('active\nenabled')
      await first.expectSessions('raftcached', machines)
    },
  )

  test(
    'a member without data does not hold up the boot, and moved works under sudo',
    SLOW,
    async () => {
      const machines = await Promise.all([boot(), boot()])
      const [first, second] = machines
      const stop = 'systemctl stop raftcached-serve.socket raftcached-serve; cd /var/lib'
      await formFleet(first, second)
      await first.run(stop)
      await second.run(`${stop}; rm -r raftcached-serve; timeout 30 systemctl start memcached`)
      expect(await second.ask('mn')).toContain('waits to join')
      await first.run(`${stop}; mv raftcached-serve old; cp -a old raftcached-serve
      raftcached moved raftcached-serve; systemctl start memcached`)
      await expect.poll(() => second.ask('mg absent'), SETTLE).toBe('EN')
      for (const machine of machines) await machine.expectSessions('raftcached', machines)
    },
  )

  test(
    'machines with the settings and data of a38a0b3 join, leave and are undone',
    SLOW,
    async () => {
      const machines = await Promise.all([boot('a38a0b3'), boot('a38a0b3')])
      const [first, second] = machines
      for (const machine of machines) await machine.run(`raftcached takeover --yes; ${UPGRADE}`)
      await second.joinTo(first)
      expect(await second.run('raftcached leave')).toContain('The cluster has 1 machine')
      await first.run(UNDO)
      await first.expectSessions('memcached', machines)
    },
  )

  test('members of the previous release are upgraded, leave and are undone', SLOW, async () => {
    const machines = await Promise.all([
      boot(PREVIOUS_RELEASE),
      boot(PREVIOUS_RELEASE),
      boot(PREVIOUS_RELEASE),
    ])
    const [first, second, third] = machines
    await formFleet(first, second, third)
    for (const machine of machines) {
      await machine.run(UPGRADE)
      await expect
        .poll(() => machine.try('raftcached status --check'), SETTLE)
        .toMatchObject({ status: 0 })
      await machine.expectSessions('raftcached', machines)
    }
    expect(await third.joinTo(first)).toContain('already a member')
    expect(await third.run(UNDO)).toContain('The cluster has 2 machines')
    expect(await first.run('raftcached leave')).toContain('The cluster has 1 machine')
    expect(await second.run('raftcached leave')).toContain('single server')
    await second.run(UNDO)
    for (const machine of [second, third]) await machine.expectSessions('memcached', machines)
  })
}

async function statusOf(machine: FleetMachine): Promise<Overview> {
  return JSON.parse(await machine.run('raftcached status --json'))
}

async function expectFailure(machine: FleetMachine, command: string, message: string) {
  expect(await machine.try(command)).toEqual({
    status: 1,
    output: expect.stringContaining(message),
  })
}

async function expectOneRerun(machine: FleetMachine, procedure: string, command: string) {
  await expectFailure(machine, 'raftcached status --check', `${procedure} is unfinished`)
  await machine.run(command)
  expect((await machine.try('raftcached status')).output).not.toContain('unfinished')
}
