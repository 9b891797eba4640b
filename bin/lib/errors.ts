/** Reports the failure of a command. */

import { explain } from '../../src/admin/explain.ts'
import { SettingError } from '../../src/server/setting-error.ts'
import { settingsExitStatus } from './launch.ts'
import { withPriority } from './service-manager.ts'

/** Prints one line on standard error, and sets the exit status. */
export function reportFailure(name: string, error: unknown): void {
  process.stderr.write(withPriority('error', `${name}: ${explain(error)}\n`))
  process.exitCode = error instanceof SettingError ? settingsExitStatus() : 1
}
