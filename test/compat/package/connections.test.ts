/** Open connections across restarts, on machines whose systemd has a usable descriptor store. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, expect, onTestFinished, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { PYTHON } from '../../support/processes.ts'
import { PREVIOUS_RELEASE } from './build.ts'
import { canBootWith, DEBIAN_13, execute } from './debian.ts'
import { type FleetMachine, formFleet, useFleet } from './fleet.ts'

const SLOW = { timeout: 600_000 }
const RESTART = 'systemctl restart memcached'
const UPGRADE = 'dpkg -i /root/raftcached_*.deb'
const JOURNAL = 'journalctl --output short-unix --unit raftcached-serve'
const SETTINGS = '/etc/raftcached/serve.env'
const DROP_IN = '/run/systemd/system/raftcached-serve.service.d'
/** These tests assert no speed. */
const CLIENT_TIMEOUT_MS = 30_000

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('on Debian 13', defineTests)

function defineTests() {
  const boot = useFleet([PREVIOUS_RELEASE], DEBIAN_13)
  const bootServer = async (release?: string) => {
    const machine = await boot(release)
    await machine.run('raftcached takeover --yes')
    return machine
  }

  test('clients notice neither an upgrade nor 20 restarts', SLOW, async () => {
    const machine = await bootServer(PREVIOUS_RELEASE)
    await underLoad([machine], async () => {
      await machine.run(UPGRADE)
      await machine.run(`for _ in $(seq 20); do sleep 0.3; ${RESTART}; done`)
    })
    expect(await machine.run('journalctl --quiet --priority err --unit raftcached-serve')).toBe('')
  })

  test('clients notice neither an invite, nor a join, nor restarts of members', SLOW, async () => {
    const machines = await Promise.all([bootServer(), bootServer(), bootServer()])
    await underLoad(machines, async () => {
      await formFleet(...machines)
      for (const machine of [...machines, ...machines])
        await machine.run(`raftcached status --wait; ${RESTART}`)
    })
  })

  test('a Unix connection from another network namespace survives a restart', SLOW, async () => {
    const machine = await bootServer()
    await machine.run(`echo '-s /srv/socket' >> /etc/memcached.conf; ${RESTART}`)
    const client = connect(join(machine.root, 'srv/socket'))
    client.write('mn\r\n')
    await once(client, 'data')
    await machine.run(RESTART)
    client.end('mn\r\n')
    expect(await text(client)).toBe('MN\r\n')
  })

  test('an inherited connection meets the new settings, and never hangs', SLOW, async () => {
    const machine = await bootServer()
    const pair = join(machine.root, 'etc/raftcached/pair.pem')
    await execute(
      'openssl',
      `req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout ${pair} -out ${pair}`.split(
        ' ',
      ),
    )
    await machine.run(`cd /etc/raftcached; cp serve.env /root; echo app:secret > users
      chmod 600 users pair.pem; chown raftcached users pair.pem; mkdir ${DROP_IN} -p`)
    const set = (...lines: string[]) =>
      `printf 'RAFTCACHED_%s\\n' ${lines.join(' ')} >> ${SETTINGS}; ${RESTART}`
    const run = (
      command: string,
    ) => `printf '[Service]\\nExecStart=\\nExecStart=${command}\\n' > ${DROP_IN}/test.conf
      systemctl daemon-reload; ${RESTART} --no-block; sleep 5`
    const tls = ['TLS_CERT=/etc/raftcached/pair.pem', 'TLS_KEY=/etc/raftcached/pair.pem']
    const kill = 'systemctl kill --signal KILL memcached'
    const rows = [
      [set('AUTH_FILE=/etc/raftcached/users'), /^CLIENT_ERROR unauthenticated/],
      [set(...tls), /ERROR.*TLS/],
      [`${set(...tls, 'TLS_OPTIONAL=1')}; printf 'mn\\r\\n' >&3; read <&3; ${RESTART}`, /^HD$/],
      [set('MEMORY_LIMIT=much'), /^closed$/],
      [run('/missing'), /^closed$/],
      [`${run('sleep 100')}; ${kill}`, /^closed$/],
      [`${RESTART}; ${kill}`, /^closed$/],
      ['systemctl stop memcached', /^closed$/],
      [`sed -i 's/^-p 11211/-p 11311/' /etc/memcached.conf; ${RESTART}`, /^closed$/],
    ] as const
    for (const [commands, expected] of rows) {
      // With its marker, the server would refuse all clients after the row with a login.
      await machine.run(`cp /root/serve.env ${SETTINGS}
        rm -f ${DROP_IN}/test.conf /var/lib/raftcached-serve/login-required
        systemctl daemon-reload; ${RESTART}`)
      expect.soft(await replyAfter(machine, commands), commands).toMatch(expected)
    }
  })
}

/** @returns the reply on a connection that was opened before the commands, or `closed`, or `hangs`. */
function replyAfter(machine: FleetMachine, commands: string): Promise<string> {
  return machine.run(`exec 3<>/dev/tcp/127.0.0.1/11211; trap '' PIPE
    printf 'mn\\r\\n' >&3; read <&3
    set +e; exec 2>/dev/null; { ${commands}; } >/dev/null
    printf 'mg memc.sess.key.${machine.name}user0\\r\\n' >&3
    if read -t 20 reply <&3; then echo "$reply"; elif [ $? -gt 128 ]; then echo hangs; else echo closed; fi`)
}

async function underLoad(machines: readonly FleetMachine[], work: () => Promise<void>) {
  const programs = { py: PYTHON, mjs: process.execPath }
  const clients = machines.flatMap(({ network, name }) =>
    Object.entries(programs).map(([extension, program]) => {
      const script = join(import.meta.dirname, `persistent-clients.${extension}`)
      const args = [`--net=${network.path}`, program, script, name, `${CLIENT_TIMEOUT_MS}`]
      const client = spawn('nsenter', args, { stdio: ['pipe', 'pipe', 'inherit'] })
      onTestFinished(() => void client.kill())
      return client
    }),
  )
  await Promise.all(clients.map(({ stdout }) => once(stdout, 'data')))
  const outputs = clients.map(({ stdout }) => text(stdout))
  await work()
  for (const { stdin } of clients) stdin.end()
  for (const output of outputs) {
    const { errors, ...counts } = JSON.parse(await output)
    if (errors.length > 0) for (const machine of machines) console.log(await machine.run(JOURNAL))
    expect.soft(errors).toEqual([])
    for (const count of Object.values(counts)) expect.soft(count).toBeGreaterThan(10)
  }
}
