/** One takeover, restart, join, leave and undo on machines with systemd and the .deb. */
import { describe, expect, test } from 'vitest'
import { programOf } from '../../support/session-samples.ts'
import { canBootWith } from './debian.ts'
import { useFleet } from './fleet.ts'

describe.skipIf(!canBootWith('systemd-nspawn'))('two Debian machines', () => {
  const boot = useFleet()

  test('share their sessions after a join, which outlast a leave and an undo', {
    timeout: 600_000,
  }, async () => {
    const machines = await Promise.all([boot(), boot()])
    const [first, second] = machines
    await first.run('raftcached takeover --yes')
    // Debian 12's systemd cannot store connections, which is no error.
    const restart = `exec 3<>/dev/tcp/127.0.0.1/11211; echo mn >&3; read <&3
      systemctl restart memcached; timeout 10 cat <&3
      journalctl --quiet --priority err --unit raftcached-serve`
    expect(await first.run(restart)).toBe('')
    const express = programOf('{base64url:32}')
    await second.ask(`set ${express.key()} 0 0 ${express.value('').length}`, express.value(''))
    const joined = await second.joinTo(first)
    expect(joined).toContain('The cluster has 2 machines')
    expect(await first.run('raftcached config keep-id')).toContain('{base64url:32}')
    for (const machine of machines) await machine.expectSessions('raftcached', machines)

    expect(await first.run('raftcached leave')).toContain('The cluster has 1 machine')
    expect(await first.run("systemctl list-units --no-legend 'raftcached-serve*'")).toBe('')
    await second.expectSessions('raftcached', machines)

    await second.run('raftcached takeover --undo --yes')
    await second.expectSessions('memcached', machines)
  })
})
