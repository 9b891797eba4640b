/** Takes a backup for a command: shows its progress, and removes its files after a signal. */
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { type BackupOptions, type SavedBackup, takeBackup } from '../../src/transfer/backup/take.ts'
import { ProgressLine } from './output.ts'
import { onStopSignal, SIGNAL_EXIT } from './signals.ts'

export function takeBackupWithProgress(
  cluster: ClusterAccess,
  path: string,
  options: BackupOptions = {},
): Promise<SavedBackup> {
  const progress = () => new ProgressLine(cluster.io.clock)
  return takeBackup(cluster, path, { ...options, progress, onInterrupt: removeOnSignal })
}

function removeOnSignal(removeFiles: () => Promise<void>): { cancel(): void } {
  return onStopSignal((signal) => {
    const exit = () => process.exit(SIGNAL_EXIT[signal])
    removeFiles().then(exit, exit)
  })
}
