/** Keeps a data directory usable for its server after a command has changed it. */
import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'

/** Under sudo, the new files would belong to root, and the server could not open them. */
export function keepOwner(directory: string): void {
  if (process.getuid?.() !== 0 || statSync(directory).uid === 0) return
  spawnSync('chown', [
    '--recursive',
    '--from=0',
    `--reference=${directory}`,
    '--',
    `${directory}/.`,
  ])
}
