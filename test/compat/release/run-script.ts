/** Runs a script of the fixtures. It uses the default ports, so it gets a network of its own. */
import { delimiter, dirname } from 'node:path'
import { onTestFailed } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { NAMESPACES } from '../../support/docs/transcripts.ts'
import { withoutWaitingLines } from '../../support/waiting-lines.ts'
import { ROOT, releaseFile, run } from './files.ts'

export const SCRIPT_MS = 300_000
/**
 * Commands look in /run for the host's service, so that is hidden. The script splits commands at
 * spaces, which the project's path may contain. It ends by removing its directory, so `rm` first
 * prints the servers' logs.
 */
const SCRIPT = `
  ip link set lo up && mount -t tmpfs tmpfs /run && ln -s "$ROOT" checkout || exit
  exec 9>&2
  rm() { tail -n 40 ./*.log >&9 2>/dev/null; command rm "$@"; }
  export -f rm
  bash "$1" checkout "\${@:2}" 2>&1 || echo failed`

/**
 * @param script A path in test/testdata/release, or an absolute path.
 * @param more The arguments after the checkout.
 * @returns the script's output.
 */
export async function runScript(script: string, ...more: string[]): Promise<string> {
  const directory = testDirectory()
  const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
  const args = [...NAMESPACES, 'bash', '-c', SCRIPT, 'bash', releaseFile(script), ...more]
  const { stdout, stderr } = await run('unshare', args, {
    cwd: directory,
    env: { PATH, ROOT, HOME: directory, TMPDIR: directory },
    timeout: SCRIPT_MS,
    killSignal: 'SIGKILL',
  })
  onTestFailed(() => console.error(stderr))
  return withoutWaitingLines(stdout)
}
