/** On Debian 13, the package of release 0.8.0 could depend on that system's Node.js 20. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import { buildPackages, checkOutRelease } from './build.ts'
import { Container } from './container.ts'
import { canBootWith } from './debian.ts'

const SLOW_MS = 1_200_000
const RELEASE = '9317801'
const SESSION = 'memc.sess.key.8kq2v0d7m1c5r9t3b6n4h0j2la'
const CONNECT = 'exec 3<>/dev/tcp/127.0.0.1/11211'

if (HAS_LONG_TESTS) {
  test.skipIf(!canBootWith('systemd-nspawn'))(
    "an upgrade from a package that uses Debian's Node.js keeps sessions and connections",
    { timeout: SLOW_MS },
    async () => {
      const directory = makeDirectory()
      const machine = new Container(directory)
      onTestFinished(async () => {
        await machine.kill()
        await rm(directory, { recursive: true })
      }, SLOW_MS)
      const { deb } = await buildPackages()
      await machine.build([deb], { name: 'nodejs', suite: 'trixie', packages: ['nodejs', 'npm'] })
      await checkOutRelease(RELEASE, join(machine.root, 'root/clone'))
      await machine.start()

      await machine.run('cd /root/clone; HOME=/root npm run package; mv packages /srv')
      await machine.run(`rm -r /root/clone; apt-get install --yes /srv/packages/*.deb; ${CONNECT}
        printf 'set ${SESSION} 0 3600 5\\r\\nalice\\r\\nquit\\r\\n' >&3; cat <&3`)
      await machine.run('raftcached takeover --yes')
      expect(await machine.run('raftcached status --wait')).toContain('on Node.js 20.')

      const replies = await machine.run(`${CONNECT}; printf 'version\\r\\n' >&3; read -r <&3
        apt-get install --yes /root/raftcached_*.deb >/dev/null 3>&-
        printf 'get ${SESSION}\\r\\nstats\\r\\nquit\\r\\n' >&3; cat <&3`)
      expect(replies).toContain(`VALUE ${SESSION} 0 5\r\nalice\r\n`)
      expect(replies).toMatch(/^STAT node_version (?!20\.)/m)

      await machine.run('apt-get purge --yes --autoremove nodejs npm; ! test -e /usr/bin/node')
      await machine.run('systemctl kill --signal KILL memcached; raftcached status --wait')
      expect(await machine.run(`raftcached client get ${SESSION}`)).toBe(`${SESSION} alice`)
    },
  )
}
