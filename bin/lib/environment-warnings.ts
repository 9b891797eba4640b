/** Checks this process's variables, and the environment file of its unit. */

import { readFileSync } from 'node:fs'
import { variableOf, variableOfFlag } from '../../src/options/table.ts'
import {
  bareValue,
  lostLineWarnings,
  type WrittenSetting,
  writtenSettings,
} from '../../src/options/unit-settings.ts'
import { type LongCommand, variableWarnings } from '../../src/options/variable-warnings.ts'
import { EXIT_CONFIG, settingsExitStatus } from './launch.ts'
import { assertNoDataMissed, otherDirectoryWarnings } from './unit-directory.ts'

/**
 * Whether a service manager runs this process. In a shell, a flag overrides a variable on purpose.
 * The flags of a unit are not the operator's, who edits only the variables.
 */
export function isUnit(): boolean {
  return settingsExitStatus() === EXIT_CONFIG
}

/**
 * @param directory Where the process keeps its data or its backups.
 * @throws SettingError if a unit would start empty, although a variable names data.
 */
export function environmentWarnings(command: LongCommand, directory?: string): string[] {
  const { env, argv } = process
  if (!isUnit()) return variableWarnings(command, env)
  const { RAFTCACHED_ENVIRONMENT_FILE: path = '' } = env
  const written = settingsIn(path)
  const names = written.flatMap(({ name }) => name ?? [])
  return [
    ...(directory === undefined ? [] : directoryWarnings(command, directory, written)),
    ...lostLineWarnings(path, written, env),
    ...variableWarnings(command, env, { args: argv, names }),
  ]
}

function directoryWarnings(
  command: LongCommand,
  directory: string,
  written: readonly WrittenSetting[],
): string[] {
  const variable =
    command === 'backup' ? variableOfFlag('--backup-to') : variableOf(command, 'data')
  const value = process.env[variable] ?? ''
  if (command !== 'backup') {
    const inFile = written
      .filter(({ name }) => name?.startsWith(variable))
      .map((each) => each.value)
    for (const named of [...inFile, bareValue(value), value])
      assertNoDataMissed(variable, named, directory)
  }
  return otherDirectoryWarnings(variable, value, directory)
}

function settingsIn(path: string): WrittenSetting[] {
  try {
    return writtenSettings(readFileSync(path, 'utf8'))
  } catch {
    // The file is optional, and only systemd has to be able to read it.
    return []
  }
}
