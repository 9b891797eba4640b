/** A temporary directory that all processes of a run share. The process that created it removes it. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The first call creates the directory, and the processes that start afterwards inherit it. */
export function runDirectory(): string {
  if (process.env.RUN_DIRECTORY) return process.env.RUN_DIRECTORY
  const directory = mkdtempSync(join(tmpdir(), 'raftcached-run-'))
  process.env.RUN_DIRECTORY = directory
  // An interrupted build of a Debian system can leave /dev mounted inside.
  process.on('exit', () => spawnSync('rm', ['-rf', ...ONE_FILE_SYSTEM, directory]))
  return directory
}

const ONE_FILE_SYSTEM = process.platform === 'linux' ? ['--one-file-system'] : []
