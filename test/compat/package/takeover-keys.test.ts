/** What a takeover keeps, by a cookie, at a terminal and in a script, with systemd and the .deb. */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { canBootWith } from './debian.ts'
import { type FleetMachine, useFleet } from './fleet.ts'

const SLOW = { timeout: 600_000 }
/** The session of a program that we do not know, and a cached item that looks like a session. */
const SESSION = '9f3c07be52d1a817'
const QUERY = 'query:5d1c7a90be34f6028c9e1b7d4a3f6082'

if (HAS_LONG_TESTS) describe.skipIf(!canBootWith('systemd-nspawn'))('Debian machines', defineTests)

function defineTests() {
  const boot = useFleet([])

  async function bootSite(): Promise<FleetMachine> {
    const machine = await boot()
    await machine.ask(`set ${SESSION} 0 3600 1`, 'x', `set ${QUERY} 0 3600 1`, 'x')
    return machine
  }

  async function survivorsOf(machine: FleetMachine): Promise<string[]> {
    await machine.run('systemctl restart memcached')
    return (await machine.ask(`get ${SESSION} ${QUERY}`)).match(/(?<=VALUE )\S+/g) ?? []
  }

  test.each([
    ['--yes', []],
    ['--yes --possible-sessions', [QUERY]],
  ])('after %s, %j survive a restart', SLOW, async (flags, survivors) => {
    const machine = await bootSite()
    await machine.run(`raftcached takeover ${flags}`)
    expect(await survivorsOf(machine)).toEqual(survivors)
  })

  test(
    'a cookie keeps its session, which neither the screen nor the settings show',
    SLOW,
    async () => {
      const machine = await bootSite()
      const takeover = `echo i_like=${SESSION} | raftcached takeover --cookie`
      const refused = await machine.run(`! ${takeover} 2>&1`)
      const wrong = `! echo 0123456789abcdef | raftcached takeover --cookie --yes 2>&1`
      expect(await machine.run(wrong)).toContain('memcached is unchanged')
      const [, flags] = /add (--yes.*) to proceed/.exec(refused) ?? []
      const screen = await machine.run(`${takeover} ${flags} 2>&1; cat /etc/raftcached/serve.env`)
      expect(screen).toContain('survives a restart and a flush')
      expect(refused + screen).not.toContain(SESSION)
      expect(await survivorsOf(machine)).toEqual([SESSION])
    },
  )

  test('at a terminal, Enter treats the other keys as cache', SLOW, async () => {
    const machine = await bootSite()
    const awaitText = (text: string) => `until grep -qs '${text}' /root/screen; do sleep 0.2; done`
    await machine.run(`(${awaitText('default cache')}; echo; ${awaitText('y/N')}; echo y; ${awaitText('^Next')}) |
      script -qefc 'raftcached takeover' /root/screen`)
    expect(await survivorsOf(machine)).toEqual([])
    await machine.expectSessions('raftcached', [machine])
  })
}
