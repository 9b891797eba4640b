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
  process.on('exit', () => removeTree(directory))
  return directory
}

/** An interrupted build of a Debian system can leave the host's /dev mounted inside. */
export function removeTree(directory: string): void {
  const flags = process.platform === 'linux' ? ['--one-file-system'] : []
  spawnSync('rm', ['-rf', ...flags, directory])
}
