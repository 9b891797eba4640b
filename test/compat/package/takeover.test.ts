/**
 * The life of the .deb on a machine with systemd, at native speed. Each test continues from the state
 * that the previous one has left.
 */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { sampleOf } from '../../support/sample.ts'
import { Container } from './container.ts'
import { canBootWith } from './debian.ts'
import { useSite } from './site.ts'

const SLOW = { timeout: 600_000 }
/** About 35 MiB, which is more than memcached's memory file leaves of Debian's 64. */
const SESSION_COUNT = 15_000

describe.skipIf(!canBootWith('systemd-nspawn'))('a Debian machine', defineTests)

function defineTests() {
  const {
    guest,
    windows,
    propertyOf,
    pids,
    stats,
    switchWith,
    noteWindow,
    expectSessionsIn,
    expectRefusal,
  } = useSite(Container, SESSION_COUNT, HAS_LONG_TESTS ? ['a38a0b3'] : [])
  const addresses = async () =>
    (await propertyOf('raftcached-serve.socket', 'Listen')).replaceAll(' (Stream)', '').split('\n')
  const setAddresses = (line: string) =>
    guest.run(`sed -i '/^-[lpsa] /d' /etc/memcached.conf; echo '${line}' >> /etc/memcached.conf`)
  const restartWith = async (line: string) => {
    await setAddresses(line)
    await guest.run('systemctl reset-failed; systemctl restart memcached')
  }
  const expectBackup = () =>
    guest.run(`rm -rf /var/lib/raftcached-backup; systemctl start raftcached-backup
    timeout 30 sh -c 'until journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show --value -p InvocationID raftcached-backup) | grep -q " items, "; do sleep 0.2; done'
    systemctl stop raftcached-backup`)
  const now = async () => Number(await guest.run('date +%s%3N'))

  test('installing the package starts nothing, and adds only one command', SLOW, async () => {
    await guest.run('dpkg -i /root/raftcached_*.deb')
    expect(await guest.run("systemctl list-units --no-legend 'raftcached*'")).toBe('')
    expect(await guest.run('type -p raftcached node store client || true')).toBe(
      '/usr/bin/raftcached',
    )
  })

  test('a bad memcached.conf leaves memcached serving', SLOW, async () => {
    await guest.run('echo "-I 32m" >> /etc/memcached.conf')
    await expectRefusal('', /memcached.conf: line \d+: .*32m/)
    await guest.run("sed -i '/^-I 32m/d' /etc/memcached.conf")
  })

  test('a full disk leaves memcached serving, and the settings as they were', SLOW, async () => {
    await guest.run(`mkdir /var/lib/raftcached-serve
      mount -t tmpfs -o size=64k tmpfs /var/lib/raftcached-serve`)
    await expectRefusal('', /(disk|space).*memcached is unchanged/)
    await guest.run(`rmdir --ignore-fail-on-non-empty /etc/systemd/system/raftcached-serve.socket.d
      test -z "$(ls /var/lib/raftcached-serve)"
      umount /var/lib/raftcached-serve
      cmp /etc/raftcached/serve.env /usr/share/raftcached/serve.env`)
    await expectSessionsIn('memcached')
  })

  test('a takeover keeps the sessions, and the application keeps running', SLOW, async () => {
    const before = await propertyOf('application', 'MainPID')
    const output = await switchWith('')
    expect(output).toMatch(/kept +_session_id:/)
    expect(output).toContain('raftcached takeover --undo')
    expect(output).toContain('HTTP port, 127.0.0.1:12211')
    expect(await propertyOf('application', 'MainPID')).toBe(before)
    await expectSessionsIn('raftcached')
  })

  test('systemctl enable, the pid file and the backup unit work', SLOW, async () => {
    await guest.run(
      'systemctl enable --now memcached; systemctl disable memcached; systemctl enable memcached',
    )
    expect(await guest.run('systemctl is-enabled raftcached-serve')).toBe('enabled')
    expect(await guest.run('runuser -u nobody cat /run/memcached/memcached.pid')).toBe(
      await propertyOf('memcached', 'MainPID'),
    )
    await expectBackup()
  })

  test('no read misses a session during an undo', SLOW, async () => {
    await switchWith('--undo')
    await expectSessionsIn('memcached')
  })

  if (!HAS_LONG_TESTS) return

  test('repeated takeovers of a full memcached, and their undos, lose nothing', SLOW, async () => {
    for (const _round of sampleOf(Array.from({ length: 20 }))) {
      await guest.run('perl /root/application.pl pages 2000')
      expect(await stats()).toMatch(/^STAT evictions [1-9]/m)
      await switchWith('--replace')
      await switchWith('--undo')
      await expectSessionsIn('memcached')
    }
  })

  test(
    'an undo that is killed returns the port to raftcached, until it is repeated',
    SLOW,
    async () => {
      await switchWith('--replace')
      await guest.run(`raftcached takeover --undo --yes &
      while systemctl -q is-active raftcached-serve; do :; done; kill -9 $!
      timeout 30 sh -c 'until systemctl -q is-active raftcached-serve; do sleep 0.1; done'`)
      await expectSessionsIn('raftcached')
      await expectRefusal('', /an undo was interrupted/)
      noteWindow(
        await guest.run(`while sleep 0.2; do systemctl reset-failed; systemctl start memcached; done &
      raftcached takeover --undo --yes`),
      )
      await expectSessionsIn('memcached')
    },
  )

  test(
    'a hang-up ends a takeover without an abort, and a slow server does not end it',
    SLOW,
    async () => {
      await guest.run(`sleep 60 | script -qfc 'trap : HUP; raftcached takeover --replace; echo $? > /root/status' /root/screen &
      until grep -qs y/N /root/screen; do sleep 0.1; done; kill -9 $!
      until [ -s /root/status ]; do sleep 0.1; done`)
      expect(await guest.run('cat /root/status')).toBe('129')
      noteWindow(
        await guest.run(`raftcached takeover --yes --replace &
      until [ -e /run/raftcached-serve/address ]; do sleep 0.01; done; pid=$(cat /run/raftcached-serve/pid)
      sleep 0.02; kill -STOP $pid; sleep 7; kill -CONT $pid; wait $!`),
      )
      await expectSessionsIn('raftcached')
    },
  )

  test(
    'a masked memcached stops an undo and a removal before they change anything',
    SLOW,
    async () => {
      await guest.run('systemctl disable memcached; systemctl mask memcached')
      expect((await guest.try('dpkg -r raftcached')).output).toContain('systemctl unmask memcached')
      await guest.run(`systemctl stop raftcached-serve.socket raftcached-serve.service
      systemctl unmask memcached`)
      await switchWith('--undo')
      await switchWith('--replace')
      await expectSessionsIn('raftcached')
    },
  )

  test('an undo names the -m that the sessions need', SLOW, async () => {
    await guest.run("echo '-m 8' >> /etc/memcached.conf")
    await expectRefusal('--undo', /set -m \d\d in .*nothing is undone/)
    await guest.run("sed -i '/^-m 8$/d' /etc/memcached.conf")
  })

  test.each([
    ['-p 11211', '0.0.0.0:11211'],
    ['-l 127.0.0.2 -p 7000', '127.0.0.2:7000'],
    ['-s /var/run/memcached/socket', '/run/memcached/socket'],
    ['-l 127.0.0.1', '127.0.0.1:11211'],
  ])('%s takes effect, and the commands find the server', SLOW, async (line, address) => {
    await restartWith(line)
    expect((await addresses()).filter((each) => each !== '[::]:11211')).toEqual([address])
    await guest.run(
      `raftcached status --check --server ${address}; raftcached status --check; raftcached config`,
    )
    await expectBackup()
  })

  test('a variable overrides a changed address, and a reboot applies a change', SLOW, async () => {
    await guest.run('echo RAFTCACHED_LISTEN=127.0.0.1 >> /etc/raftcached/serve.env')
    await restartWith('-l 0.0.0.0')
    expect(await addresses()).toEqual(['127.0.0.1:11211'])
    await guest.run("sed -i '/^RAFTCACHED_LISTEN/d' /etc/raftcached/serve.env")
    await guest.reboot()
    await guest.run('exec 3<>/dev/tcp/127.0.0.2/11211')
    await restartWith('-l 127.0.0.1')
    expect((await guest.try('exec 3<>/dev/tcp/127.0.0.2/11211')).output).toContain('refused')
  })

  test('a restart of the application does not bring memcached back', SLOW, async () => {
    await guest.run('systemctl restart application')
    await expectSessionsIn('raftcached')
  })

  test('an upgrade refuses no connection, and leaves the application running', SLOW, async () => {
    const refusals = () => guest.run('grep -c -e ^refused -e ^failed /var/log/application || true')
    const [before, refusedBefore] = [(await pids()).split(/\s+/), await refusals()]
    await guest.run('dpkg -i /root/raftcached_*.deb')
    const after = (await pids()).split(/\s+/)
    expect([after[0] === before[0], after[1] === before[1]]).toEqual([false, true])
    expect(await refusals()).toBe(refusedBefore)
  })

  test('an upgrade of memcached and a reboot leave raftcached in service', SLOW, async () => {
    await guest.run('dpkg -i /root/memcached_*.deb')
    await expectSessionsIn('raftcached')
    await guest.reboot()
    await expectSessionsIn('raftcached')
  })

  test('a bad setting fails once, with priority, and leaves no client waiting', SLOW, async () => {
    const restart = 'systemctl restart --job-mode=ignore-requirements memcached'
    expect((await guest.try(`echo "-c many" >> /etc/memcached.conf; ${restart}`)).status).toBe(1)
    await guest.run('while systemctl -q is-active raftcached-serve.socket; do sleep 1; done')
    expect((await guest.try('exec 3<>/dev/tcp/127.0.0.1/11211')).output).toContain('refused')
    expect(await propertyOf('memcached', 'ActiveState,NRestarts')).toBe('0\nfailed')
    expect(await guest.run('journalctl -b -o cat -p err -u raftcached-serve')).toMatch(
      /^raftcached serve: .*many/m,
    )
    await guest.run("sed -i '/^-c many/d' /etc/memcached.conf; systemctl start memcached")
  })

  test('a purge of memcached and a crash lose nothing', SLOW, async () => {
    await guest.run('dpkg --purge memcached')
    await guest.run('while systemctl list-jobs | grep -q service; do sleep 1; done')
    await expectSessionsIn('raftcached')
    await expectRefusal('--undo', /memcached is not installed/)
    await guest.kill()
    await guest.start()
    await expectSessionsIn('raftcached')
  })

  test('an undo returns the sessions to memcached', SLOW, async () => {
    await guest.run('dpkg -i /root/memcached_*.deb; grep -x -e "-c 2000" /etc/memcached.conf')
    const before = await propertyOf('application', 'MainPID')
    expect(await switchWith('--undo')).not.toContain('started empty')
    expect(await propertyOf('application', 'MainPID')).toBe(before)
    await expectSessionsIn('memcached')
    expect(await guest.run('systemctl is-enabled memcached raftcached-serve')).toBe(
      'enabled\ndisabled',
    )
    await expectRefusal('--undo', /nothing to undo/)
    await expectRefusal('', /has earlier data: add --replace/)
  })

  test('a switch that fails puts memcached back, with the sessions', SLOW, async () => {
    // The name sorts after the takeover's drop-in, so the start fails after memcached has stopped.
    const dropIn = '/etc/systemd/system/raftcached-serve.socket.d/zzz-broken.conf'
    await guest.run(`printf '[Socket]\\nExecStartPre=false\\n' > ${dropIn}`)
    const fromMs = await now()
    const { status, output } = await guest.try('raftcached takeover --yes --replace')
    windows.push([fromMs, await now()])
    expect([status, output]).toEqual([1, expect.stringContaining('memcached is back in service')])
    await expectSessionsIn('memcached')
    await guest.run(`rm ${dropIn}`)
  })

  test('removing the package undoes a takeover, and keeps the data', SLOW, async () => {
    await switchWith('')
    noteWindow(await guest.run('dpkg --purge raftcached'))
    await expectSessionsIn('memcached')
    expect(await guest.run('ls /var/lib/raftcached-serve')).toContain('vote')
  })

  test(
    'a machine that a38a0b3 took over keeps its sessions and addresses, and can be undone',
    SLOW,
    async () => {
      await guest.run('rm -r /var/lib/raftcached-backup; dpkg -i /root/a38a0b3.deb')
      await switchWith('--replace')
      // That version ignores the change, which must not open the port later.
      await restartWith('-p 11211')
      await guest.run(
        'dpkg -i /root/raftcached_*.deb; systemctl enable memcached; systemctl restart memcached',
      )
      expect(await addresses()).toEqual(['127.0.0.1:11211'])
      await expectSessionsIn('raftcached')
      await expectBackup()
      await switchWith('--undo')
      await expectSessionsIn('memcached')
    },
  )

  test(
    'a small memcached with a socket in a private directory is taken over and returns',
    SLOW,
    async () => {
      await guest.run('install -d -o memcache -m 700 /run/private')
      await restartWith('-s /var/run/private/socket -m 8')
      await guest.run('until [ -S /run/private/socket ]; do sleep 0.1; done')
      await switchWith('--replace --keep s:')
      await guest.run('raftcached client set s:1 a; raftcached client set s:2 b')
      await expectBackup()
      expect(await switchWith('--undo')).toContain('with 2 keys')
    },
  )
}
