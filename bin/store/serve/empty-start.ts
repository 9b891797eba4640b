/**
 * Notices that the unit has lost its data, as when the disk of its directory is not mounted.
 *
 * The unit records outside that directory that it has run. An empty start then leaves a marker in the
 * directory, so that the warning outlasts restarts, and ends when the right disk hides the marker.
 */
import { existsSync } from 'node:fs'
import type { Disk } from '../../../src/io/io.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { HAD_DATA_FILE, JOURNAL_FILE } from '../../../src/procedures/names.ts'
import { describeEmptyStart, EMPTY_START_MARKER } from '../../../src/protocol/cluster/status.ts'

/**
 * Call it before the server opens the directory.
 * @returns a function that gives the directory for as long as the warning applies.
 */
export async function watchEmptyStart(
  disk: Disk,
  logger: Logger,
  directory: string,
): Promise<() => string | null> {
  const marker = `${directory}/${EMPTY_START_MARKER}`
  // A takeover or a join empties the directory on purpose.
  const expectsData = existsSync(HAD_DATA_FILE) && !existsSync(JOURNAL_FILE)
  if (expectsData && !existsSync(`${directory}/identity`)) {
    // A directory that cannot be written fails the start, with a better message.
    await replaceFile(disk, directory, EMPTY_START_MARKER, []).catch(() => {})
  }
  if (!existsSync(marker)) return () => null
  logger.warn({}, describeEmptyStart(directory))
  return () => (existsSync(marker) ? directory : null)
}
