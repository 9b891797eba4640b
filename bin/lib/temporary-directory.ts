/** A private directory under $TMPDIR for a backup that passes through a pipe. */

import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cantWrite } from '../../src/transfer/errors.ts'
import { onStopSignal, SIGNAL_EXIT } from './signals.ts'

/** Removes the directory afterwards, and also if the process exits or is interrupted. */
export async function withTemporaryDirectory<T>(
  purpose: string,
  use: (directory: string) => Promise<T>,
): Promise<T> {
  const prefix = join(tmpdir(), `raftcached-${purpose}-`)
  const directory = await mkdtemp(prefix).catch(cantWrite(`the temporary directory ${tmpdir()}`))
  const remove = (): void => rmSync(directory, { recursive: true, force: true })
  process.once('exit', remove)
  const signals = onStopSignal((signal) => process.exit(SIGNAL_EXIT[signal]))
  try {
    return await use(directory)
  } finally {
    signals.cancel()
    process.off('exit', remove)
    remove()
  }
}
