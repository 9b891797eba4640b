/** Ordinary edits after a takeover. Each test continues from the state that the previous one has left. */
import { rmSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages } from './build.ts'
import { Container } from './container.ts'
import { canBootWith } from './debian.ts'

const DATA = '/var/lib/raftcached-serve'
const STOP = 'systemctl stop raftcached-serve.socket raftcached-serve'

describe.skipIf(!canBootWith('systemd-nspawn'))('the settings', { timeout: 120_000 }, defineTests)

function defineTests() {
  const directory = makeDirectory()
  const machine = new Container(directory)
  const ask = (request: string) =>
    machine.run(
      `exec 3<>/dev/tcp/127.0.0.1/11211; printf '${request}\\r\\n' >&3; timeout 20 head -n 1 <&3`,
    )
  const expectSession = async () => expect(await ask('mg session:1')).toBe('HD')
  const status = async () => (await machine.try('raftcached status')).output.replace(/\s+/g, ' ')
  const expectWarning = async (unit: string, text: string) => {
    expect(await machine.run(`journalctl -p warning -u ${unit}`)).toContain(text)
    expect(await status()).toContain(text)
  }

  beforeAll(async () => {
    const { deb } = await buildPackages()
    await machine.build([deb])
    await machine.start()
    await machine.run('dpkg -i /root/raftcached_*.deb; raftcached takeover --yes --keep session:')
    await ask('set session:1 0 0 1\\r\\nx')
  }, 1_200_000)

  afterAll(async () => {
    await machine.kill()
    rmSync(directory, { recursive: true })
  })

  test('a takeover leaves no setting without effect', async () => {
    expect(await ask('status')).not.toContain('settingWarnings')
  })

  test('options that memcached accepts cost only a warning', async () => {
    await machine.run(
      'echo "-I 25M -U 11211 -M" >>/etc/memcached.conf; systemctl restart memcached',
    )
    await expectSession()
    await expectWarning('raftcached-serve', '/etc/memcached.conf: line')
    await machine.run("sed -i '$d' /etc/memcached.conf")
  })

  test("the unit's data wins over RAFTCACHED_DATA, and the server never starts empty", async () => {
    await machine.run(`${STOP}; cp -a ${DATA} /srv/copy
      echo 'RAFTCACHED_DATA=/srv/copy # larger' >>/etc/raftcached/serve.env; systemctl start memcached`)
    await expectSession()
    await expectWarning('raftcached-serve', 'RAFTCACHED_DATA has no effect')
    await machine.try(`${STOP}; mv ${DATA} /srv/own; systemctl start memcached`)
    await expectWarning('raftcached-serve', `ln -s /srv/copy ${DATA}`)
    await machine.run(`rm -d ${DATA}; mv /srv/own ${DATA}; sed -i '$d' /etc/raftcached/serve.env`)
  })

  test.each([
    ['raftcached', 'server'],
    ['raftcached-lb', 'lb'],
  ])('%s.service does not start empty either', async (unit, file) => {
    await machine.try(
      `echo 'export RAFTCACHED_DATA=/srv/copy' >/etc/raftcached/${file}.env; systemctl start ${unit}`,
    )
    expect(await machine.run(`journalctl -u ${unit}`)).toContain('would start empty')
  })

  test('the data moves to a larger disk', async () => {
    await machine.run(`mkdir /mnt/large; mount -t tmpfs large /mnt/large
      ${STOP}
      mv ${DATA} /mnt/large/
      ln -s /mnt/large/raftcached-serve ${DATA}
      raftcached moved ${DATA}
      systemctl start raftcached-serve`)
    await expectSession()
    expect(await ask('set session:2 0 0 1\\r\\nx')).toBe('STORED')
  })

  test('clients get an error while that disk is missing', async () => {
    await machine.try(`${STOP}; mount -t tmpfs empty /mnt/large; systemctl start memcached`)
    expect(await ask('mg session:1')).toMatch(/^SERVER_ERROR .*symbolic link.*mount that disk/)
    await machine.run('umount /mnt/large; systemctl restart memcached')
    await expectSession()
  })

  test('a start does not give away the target of a link', async () => {
    await machine.try(`mkdir /srv/notes; rm -r /var/lib/raftcached-lb; ln -s /srv/notes /var/lib/raftcached-lb
      : >/etc/raftcached/lb.env; systemctl start raftcached-lb`)
    const mode = await machine.run('systemctl stop raftcached-lb; stat -c %U:%a /srv/notes')
    expect(mode).toBe('root:755')
  })

  test('the backups report a variable without effect', async () => {
    await machine.run(
      'echo RAFTCACHED_BACKUP_TO=/srv >>/etc/raftcached/backup.env; systemctl start raftcached-backup',
    )
    await expectWarning('raftcached-backup', 'RAFTCACHED_BACKUP_TO has no effect')
    await machine.run(
      `timeout 30 sh -c 'until journalctl -u raftcached-backup | grep -q " items, "; do sleep 0.2; done'`,
    )
  })

  test('an invalid variable names its file, and the status reports the stopped backups', async () => {
    await machine.try(`echo RAFTCACHED_BACKUP_EVERY=daily >>/etc/raftcached/backup.env
      systemctl enable raftcached-backup; systemctl restart raftcached-backup`)
    expect(await status()).toContain('raftcached-backup.service is enabled, but does not run')
    const log = await machine.run('journalctl -u raftcached-backup')
    expect(log).toContain('of RAFTCACHED_BACKUP_EVERY in /etc/raftcached/backup.env')
  })

  test('an undo finds the moved data, and so does the next takeover', async () => {
    await machine.run('raftcached takeover --undo --yes')
    await expectSession()
    await machine.run(`raftcached takeover --yes --replace --keep session:; test -L ${DATA}`)
    await expectSession()
  })

  test('a Unix socket gets the group of a set-group-ID directory', async () => {
    await machine.run(`install -d -m 2755 -g www-data /run/cache
      echo '-s /run/cache/socket -a 660' >>/etc/memcached.conf; systemctl restart memcached`)
    expect(await machine.run('stat -c %G /run/cache/socket')).toBe('www-data')
  })

  test('the server says that it does not read /etc/sysconfig/memcached', async () => {
    await machine.run(`rm /etc/memcached.conf /etc/raftcached/memcached.conf.copy
      mkdir /etc/sysconfig; echo CACHESIZE=512 >/etc/sysconfig/memcached; systemctl restart memcached`)
    await expectWarning('raftcached-serve', 'does not read /etc/sysconfig/memcached')
  })
}
