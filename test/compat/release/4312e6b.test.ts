/**
 * The data, the token, the backup and the interfaces of release 4312e6b still work. The token names
 * the default ports, so the release's script runs in a network of its own.
 */
import { delimiter, dirname } from 'node:path'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { canRunPages, NAMESPACES } from '../../support/docs/transcripts.ts'
import { ROOT, releaseFile, run } from './files.ts'

const TEST_MS = 180_000
/**
 * Commands look in /run for the host's service, so that is hidden. The script splits commands at
 * spaces, which the project's path may contain.
 */
const SCRIPT = `
  ip link set lo up && mount -t tmpfs tmpfs /run && ln -s "$ROOT" checkout || exit
  bash "$1" checkout 2>&1 || echo failed`

test.skipIf(!canRunPages())(
  'a token cluster and a server that were killed keep their items, answer as before, and restore a backup',
  async () => {
    const directory = testDirectory()
    const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
    const args = [...NAMESPACES, 'bash', '-c', SCRIPT, 'bash', releaseFile('4312e6b/try.sh')]
    const { stdout } = await run('unshare', args, {
      cwd: directory,
      env: { PATH, ROOT, HOME: directory, TMPDIR: directory },
      timeout: TEST_MS,
      killSignal: 'SIGKILL',
    })
    expect(stdout).toMatch(/^4 of 4: .*\n$/)
  },
  TEST_MS,
)
