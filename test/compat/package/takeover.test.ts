/**
 * The life of the .deb on a machine with systemd, under an application that requires memcached and
 * writes sessions. Each test continues from the state that the previous one has left. LONG=1 adds a
 * failed switch and the removal of the package.
 */
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages } from './build.ts'
import { Guest } from './guest.ts'

/** The guest is emulated, so each step takes tens of times as long as on a machine. */
const SLOW = { timeout: 600_000 }
const APPLICATION = `[Unit]
Requires=memcached.service
After=memcached.service
[Service]
ExecStart=perl /root/application.pl write
[Install]
WantedBy=multi-user.target`

const has = (program: string) => spawnSync(program, ['--version']).status === 0
const canRun = () => process.getuid?.() === 0 && has('mmdebstrap') && has('qemu-system-x86_64')

if (HAS_LONG_TESTS) describe.skipIf(!canRun())('a Debian machine', defineTests)

function defineTests() {
  const directory = makeDirectory()
  const guest = new Guest(directory)
  /** The reported times in which a write may be lost, in Unix milliseconds. */
  const windows: [number, number][] = []

  const propertyOf = (unit: string, name: string) =>
    guest.run(`systemctl show --value -p ${name} ${unit}`)
  const pids = () => propertyOf('memcached application', 'MainPID')
  const server = async () => {
    const stats = await guest.run(
      `exec 3<>/dev/tcp/127.0.0.1/11211; printf 'stats\\r\\n' >&3; sed '/^END/q' <&3`,
    )
    return stats.includes('store_version') ? 'raftcached' : 'memcached'
  }
  const switchWith = async (flags: string) => {
    const output = await guest.run(`umask 077; raftcached takeover --yes ${flags}`)
    expect(output).toMatch(/The port was closed for at most [\d.]+ s/)
    const [, from = '', to = ''] = /Writes from (\S+) to (\S+) /.exec(output) ?? []
    windows.push([Date.parse(from), Date.parse(to)])
    return output
  }
  const expectSessionsIn = async (expected: string) => {
    expect(await server()).toBe(expected)
    expect(await propertyOf('application', 'ActiveState')).toBe('active')
    const lost = (await guest.run('perl /root/application.pl lost')).split('\n').filter(Boolean)
    const unexplained = lost.filter((line) => {
      const [, began = 0, ended = 0] = line.split(' ').map(Number)
      return !windows.some(([from, to]) => ended >= from && began <= to)
    })
    expect(unexplained).toEqual([])
  }
  const expectRefusal = async (flags: string, message: RegExp) => {
    const before = await pids()
    const { status, output } = await guest.try(`raftcached takeover --yes ${flags}`)
    expect([status, output]).toEqual([1, expect.stringMatching(message)])
    expect(await pids()).toBe(before)
  }

  beforeAll(async () => {
    const { deb } = await buildPackages(join(directory, 'packages'), 'none')
    await guest.build([deb, join(import.meta.dirname, 'application.pl')])
    await guest.start()
    await guest.run(`echo '${APPLICATION}' > /etc/systemd/system/application.service
      echo '-c 2000' >> /etc/memcached.conf
      perl /root/application.pl fill 50
      systemctl enable --now application`)
  }, 2 * SLOW.timeout)

  afterAll(async () => {
    await guest.cutPower()
    rmSync(directory, { recursive: true })
  })

  test('installing the package starts nothing, and adds only one command', SLOW, async () => {
    await guest.run('dpkg -i /root/raftcached_*.deb')
    expect(await guest.run("systemctl list-units --no-legend 'raftcached*'")).toBe('')
    expect(await guest.run('type -p raftcached node store client || true')).toBe(
      '/usr/bin/raftcached',
    )
  })

  test('a bad memcached.conf leaves memcached serving', SLOW, async () => {
    await guest.run('echo "-I 32m" >> /etc/memcached.conf')
    await expectRefusal('', /memcached.conf: line \d+: .*32m.*memcached is unchanged/)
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
    expect(output).toMatch(/keep +_session_id:/)
    expect(output).toContain('run raftcached takeover --undo')
    expect(await propertyOf('application', 'MainPID')).toBe(before)
    await expectSessionsIn('raftcached')
  })

  test('a restart of the application does not bring memcached back', SLOW, async () => {
    await guest.run('systemctl restart application')
    await expectSessionsIn('raftcached')
  })

  test('an upgrade refuses no connection, and leaves the application running', SLOW, async () => {
    const refusals = () => guest.run('grep -c -v ^stored /var/log/application || true')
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
    expect((await guest.try(`echo "-I 32m" >> /etc/memcached.conf; ${restart}`)).status).toBe(1)
    await guest.run('while systemctl -q is-active raftcached-serve.socket; do sleep 1; done')
    expect((await guest.try('exec 3<>/dev/tcp/127.0.0.1/11211')).output).toContain('refused')
    expect(await propertyOf('memcached', 'ActiveState,NRestarts')).toBe('0\nfailed')
    expect(await guest.run('journalctl -b -o cat -p err -u raftcached-serve')).toMatch(
      /^raftcached serve: .*32m/m,
    )
    await guest.run("sed -i '/^-I 32m/d' /etc/memcached.conf; systemctl start memcached")
  })

  test('a purge of memcached and a power cut lose nothing', SLOW, async () => {
    await guest.run('dpkg --purge memcached')
    await guest.run('while systemctl list-jobs | grep -q service; do sleep 1; done')
    await expectSessionsIn('raftcached')
    await expectRefusal('--undo', /memcached is not installed/)
    // The log must not forget what was acknowledged.
    await guest.run('sync; sleep 1; sync /var/log/application')
    await guest.cutPower()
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

  if (!process.env.LONG) return

  test('a switch that fails puts memcached back, with the sessions', SLOW, async () => {
    const dropIn = '/etc/systemd/system/raftcached-serve.socket.d/broken.conf'
    await guest.run(`printf '[Socket]\\nExecStartPre=false\\n' > ${dropIn}`)
    const now = async () => Number(await guest.run('date +%s%3N'))
    const fromMs = await now()
    const { status, output } = await guest.try('raftcached takeover --yes --replace')
    windows.push([fromMs, await now()])
    expect([status, output]).toEqual([1, expect.stringContaining('memcached is back in service')])
    await expectSessionsIn('memcached')
    await guest.run(`rm ${dropIn}`)
  })

  test('removing the package undoes a takeover, and keeps the data', SLOW, async () => {
    await switchWith('')
    const output = await guest.run('dpkg --purge raftcached')
    const [, from = '', to = ''] = /Writes from (\S+) to (\S+) /.exec(output) ?? []
    windows.push([Date.parse(from), Date.parse(to)])
    await expectSessionsIn('memcached')
    expect(await guest.run('ls /var/lib/raftcached-serve')).toContain('vote')
  })
}
