/** An undisturbed overlapping restart, on a machine with systemd and the .deb. CI runs this. */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { canBootWith, OVERLAPPING, type System } from './debian.ts'
import { expectExact, FUNCTIONS } from './exact-counter.ts'
import { useFleet } from './fleet.ts'

// Each system takes minutes to install, so only the release gate boots the older one.
const SYSTEMS = HAS_LONG_TESTS ? OVERLAPPING : OVERLAPPING.slice(-1)
const each = describe.skipIf(!canBootWith('systemd-nspawn')).each(SYSTEMS)
each('on systemd %s', { timeout: 900_000 }, (_: string, system: System) => {
  const boot = useFleet([], system)
  const bootServer = async () => {
    const machine = await boot()
    await machine.run('raftcached takeover --yes')
    return machine
  }

  test('a restart overlaps, closes no connection and loses no increment', async () => {
    const machine = await bootServer()
    await expectExact(machine, 'systemctl restart memcached', 0)
    const log = await machine.run('journalctl --unit raftcached-serve')
    expect(log).toContain('restarting: serving until')
    expect(log).not.toContain('clients wait')
    await machine.expectSessions('raftcached', [machine])
  })

  test('the old process serves while the new process starts', async () => {
    const machine = await bootServer()
    await machine.run(`${FUNCTIONS}\nstarted; kill -STOP $new`)
    await machine.ask('set page 0 0 1', 'x', 'set memc.sess.key.late 0 0 1', 'x')
    await machine.run(`${FUNCTIONS}\nkill -CONT $(main); settled`)
    expect(await machine.ask('mg page', 'mg memc.sess.key.late')).toBe('EN\r\nHD')
  })
})
