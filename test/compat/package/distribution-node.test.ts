/** The README's way to a takeover on Debian 13, with the `nodejs` and `npm` of that system. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { Container } from './container.ts'
import { canBootWith, execute } from './debian.ts'

const SLOW_MS = 1_200_000
const SESSION = 'memc.sess.key.8kq2v0d7m1c5r9t3b6n4h0j2la'
/** The machine has no network, so the clone comes with its dependencies. */
const COPY_CLONE = 'mkdir "$0"; git ls-files -z | tar -c node_modules --null -T - | tar -x -C "$0"'

if (HAS_LONG_TESTS) {
  test.skipIf(!canBootWith('systemd-nspawn'))(
    "a package that is built with Debian's Node.js depends on nodejs, installs and takes over",
    { timeout: SLOW_MS },
    async () => {
      const directory = makeDirectory()
      const machine = new Container(directory)
      onTestFinished(async () => {
        await machine.kill()
        await rm(directory, { recursive: true })
      }, SLOW_MS)
      await machine.build([], { name: 'nodejs', suite: 'trixie', packages: ['nodejs', 'npm'] })
      await execute('bash', ['-ec', COPY_CLONE, join(machine.root, 'root/clone')], { cwd: ROOT })
      await machine.start()

      await machine.run('cd /root/clone; HOME=/root npm run package; mv packages /srv')
      expect(await machine.run('ls /srv/packages')).toMatch(/^raftcached_\S+\.deb$/)
      const depends = await machine.run('dpkg-deb --field /srv/packages/*.deb Depends')
      expect(depends).toMatch(/^adduser, libc6 \(>= 2\.\d+\), nodejs \(>= 20\.19\)$/)

      await machine.run(`rm -r /root/clone; apt-get install --yes /srv/packages/*.deb
        exec 3<>/dev/tcp/127.0.0.1/11211
        printf 'set ${SESSION} 0 3600 5\\r\\nalice\\r\\nquit\\r\\n' >&3; cat <&3`)
      expect(await machine.run('raftcached takeover --yes')).not.toContain('raftcached.js')
      await machine.run('systemctl kill --signal KILL memcached; raftcached status --wait')
      expect(await machine.run(`raftcached client get ${SESSION}`)).toBe(`${SESSION} alice`)
    },
  )
}
