/** Imitates a slow disk with slow-sync.c. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { ROOT } from '../../test/support/root.ts'

/** Compiles the library into `directory`. @returns the variables that make a process load it. */
export function slowSyncEnvironment(directory: string, syncMs: number): Record<string, string> {
  const library = join(directory, 'slow-sync.so')
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, join(ROOT, 'bench/cache/slow-sync.c')])
  return { LD_PRELOAD: library, SYNC_MS: `${syncMs}` }
}
