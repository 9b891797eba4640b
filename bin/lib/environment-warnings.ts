/** Checks this process's variables against the options of all commands. */

import type { ServiceCommand } from '../../src/options/row.ts'
import { SERVICE_COMMANDS } from '../../src/options/row.ts'
import { variableWarnings } from '../../src/options/variable-warnings.ts'

export function environmentWarnings(command: ServiceCommand): Promise<string[]> {
  return variableWarnings(command, process.env, loadClientVariables)
}

/** The variables of the commands that end by themselves. */
export async function loadClientVariables(): Promise<string[]> {
  const store = await (await import('../store/program.ts')).storeProgram()
  const client = (await import('../client/program.ts')).clientProgram()
  return [client, ...client.commands, ...store.commands]
    .filter((command) => !SERVICE_COMMANDS.some((name) => name === command.name()))
    .flatMap(({ options }) => options.flatMap(({ envVar }) => envVar ?? []))
}
