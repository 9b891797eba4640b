/** The commands of the operator's guides that need systemd, as the pages have them. */
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { blocksIn } from '../../support/docs/pages.ts'
import { sectionOf } from '../../support/docs/sections.ts'
import { stepsIn } from '../../support/docs/transcripts.ts'
import { eventually } from '../../support/eventually.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { PREVIOUS_RELEASE } from './build.ts'
import { canBootWith, DEBIAN_13 } from './debian.ts'
import { type FleetMachine, formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 600_000 }
/** The scripts run as root, and nobody answers the questions of apt. */
const PRELUDE = `sudo() { "$@"; }
apt() { apt-get --yes "$@"; }
cd /root
ln -f ${PREVIOUS_RELEASE}.deb previous.deb`
/** Until a release is prepared, this checkout has the version of the previous one. */
const PROGRAM_CHECKSUM = "find /usr/lib/raftcached -name '*.js' | sort | xargs cat | cksum"
const EARLY = 'memc.sess.key.early'
const LATE = 'memc.sess.key.late'

const blocksOf = (guide: string, heading: string): string[] =>
  blocksIn('sh manual', sectionOf(`guides/${guide}`, heading))

const commandsOf = (guide: string, heading: string): string[] =>
  stepsIn(sectionOf(`guides/${guide}`, heading)).map(({ command }) => command)

const follow = (machine: FleetMachine, ...blocks: string[]): Promise<string> =>
  machine.run([PRELUDE, ...blocks].join('\n'))

const keysAt = async (machine: FleetMachine) =>
  (await machine.ask(`get ${EARLY} ${LATE}`)).match(/(?<=^VALUE )\S+/gm)

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('the guides', defineTests)

function defineTests() {
  const boot = useFleet([PREVIOUS_RELEASE], DEBIAN_13)
  const bootCluster = async (release?: string) => {
    const machines = await Promise.all([boot(release), boot(release), boot(release)])
    await formFleet(...machines)
    await machines[0].ask(`set ${EARLY} 0 0 1`, 'x')
    return machines
  }

  test('a rollback keeps the logins and logouts since the upgrade', SLOW, async () => {
    const machines = await bootCluster(PREVIOUS_RELEASE)
    const [first, ...others] = machines
    const upgrade = blocksOf('maintain', 'Upgrade')
    const [downgrade = '', reset = '', ...restore] = blocksOf('maintain', 'Roll back')

    await follow(first, ...commandsOf('maintain', 'Upgrade'), ...upgrade, downgrade)
    await first.expectSessions('raftcached', machines)

    const oldProgram = await first.run(PROGRAM_CHECKSUM)
    for (const machine of machines) {
      await follow(machine, ...upgrade)
      expect(await machine.run(PROGRAM_CHECKSUM)).not.toBe(oldProgram)
    }
    await first.ask(`delete ${EARLY}`, `set ${LATE} 0 0 1`, 'x')
    await follow(first, ...commandsOf('maintain', 'Roll back'))
    for (const machine of others) await follow(machine, reset)
    await follow(first, reset, ...restore)
    for (const machine of others) await machine.joinTo(first)
    for (const machine of machines) {
      await machine.expectSessions('raftcached', machines)
      expect(await keysAt(machine)).toEqual([LATE])
    }
  })

  test('a key, a member and a cluster are restored, also on a larger disk', SLOW, async () => {
    const machines = await bootCluster()
    const [first, ...others] = machines
    await first.run('mkdir /mnt/large; mount -t tmpfs large /mnt/large')
    await follow(first, ...blocksOf('maintain', 'Move to a larger disk'))

    await follow(first, ...blocksOf('back-up', 'Back up every hour'))
    await eventually('the first backup', () =>
      first.run('ls /var/lib/raftcached-backup/*.keystore'),
    )
    const backup = await follow(first, ...blocksOf('back-up', 'Restore one key'))
    await first.ask(`delete ${EARLY}`, `set ${LATE} 0 0 1`, 'x')
    await first.run(`raftcached restore ${backup} --live --key ${EARLY}`)

    const [startEmpty = ''] = blocksOf('recover', 'One machine of three has lost its data')
    expect(await follow(first, startEmpty)).not.toContain('started empty')
    expect(await keysAt(first)).toEqual([EARLY, LATE])

    const [reset = '', restore = ''] = blocksOf('back-up', 'Restore a whole server')
    await follow(first, `cp ${backup} monday.keystore`, reset, restore)
    for (const machine of others) await follow(machine, reset)
    for (const machine of others) await machine.joinTo(first)
    for (const machine of machines) {
      await machine.expectSessions('raftcached', machines)
      expect(await keysAt(machine)).toEqual([EARLY])
    }

    await first.run('raftcached client flush')
    const findFlush = blocksOf('troubleshoot', 'Users are logged out')
    expect(await follow(first, 'journalctl --sync', ...findFlush)).toMatch(/audit: .*flush_all: OK/)
  })

  test('a disk that is not mounted is reported, mounted and emptied', SLOW, async () => {
    const machine = await boot()
    const data = '/var/lib/raftcached-serve'
    await machine.run(`mkdir -p /srv/disk ${data}; mount --bind /srv/disk ${data}`)
    await machine.run('raftcached takeover --yes; raftcached status --check')
    await machine.reboot()
    for (const command of ['systemctl start memcached', 'systemctl restart memcached']) {
      const status = await machine.run(`${command}; ! raftcached status --check`)
      expect(status).toContain('started empty')
    }
    expect(await machine.run('journalctl -u raftcached-serve')).toContain('started empty')

    const [mount = '', accept = ''] = blocksOf('recover', 'The server has started empty')
    await follow(machine, `echo '/srv/disk ${data} none bind' >>/etc/fstab`, mount)
    await machine.run('raftcached status --check')
    await machine.expectSessions('raftcached', [machine])

    const [, moveContents = ''] = blocksOf('recover', 'One machine of three has lost its data')
    await follow(machine, moveContents, 'systemctl start raftcached-serve')
    await follow(machine, accept, 'raftcached status --check')
    expect(await machine.ask('stats')).toContain('STAT curr_items 0')
  })

  test('a new machine gets the sessions and the mode of a lost machine', SLOW, async () => {
    const [lost, fresh] = await Promise.all([boot(), boot()])
    await follow(lost, 'raftcached takeover --yes', 'raftcached backup monday.keystore')
    await fresh.run('systemctl restart memcached')
    await eventually('memcached', () => fresh.ask('version'))
    await fresh.run('raftcached takeover --yes')
    for (const file of ['root/monday.keystore', 'etc/raftcached/serve.env']) {
      copyFileSync(join(lost.root, file), join(fresh.root, file))
    }

    const restored = await follow(fresh, ...blocksOf('back-up', 'Restore a whole server'))
    expect(restored).toContain('sudo systemctl start raftcached-serve')
    await fresh.ask('set page 0 0 1', 'x')
    await follow(fresh, ...blocksOf('maintain', 'Restart'))
    expect(await fresh.ask('get page')).toBe('END')
    await fresh.run('raftcached client flush')
    await fresh.expectSessions('raftcached', [lost])
  })

  test(
    'the units of the tarball serve the sessions of a server started by hand',
    SLOW,
    async () => {
      const blocks = (heading: string) =>
        blocksIn('sh manual', sectionOf('deployments/without-the-package', heading))
      const [unpack = ''] = blocks('Install')
      const [copyUnits = '', restore = '', start = ''] = blocks('Run under systemd')
      const machine = await boot()
      await machine.run('dpkg --purge raftcached; userdel raftcached')
      await follow(
        machine,
        unpack,
        'raftcached serve -d -P pid -p 11311 -m 64 --data sessions --keep memc.sess.key. --cache-mode',
        'export RAFTCACHED_SERVER=127.0.0.1:11311',
        'raftcached client import --from-memcached 127.0.0.1:11211',
        'raftcached backup sessions.keystore',
        'kill "$(cat pid)"',
      )
      await follow(
        machine,
        'editor() { echo RAFTCACHED_KEEP=memc.sess.key. >> "$1"; }',
        'cd /opt/raftcached/examples/deploy/systemd',
        copyUnits,
      )
      await follow(machine, restore, 'systemctl stop memcached', start)
      await machine.expectSessions('raftcached', [machine])
      await machine.reboot()
      await machine.expectSessions('raftcached', [machine])
    },
  )
}
