/** Reads the options that systemd gives to raftcached-serve.service, and changes them in serve.env. */
import { explain } from '../admin/explain.ts'
import type { ServiceHost, UnitState } from '../io/service-host.ts'
import { parseConfigFile } from '../options/config-file.ts'
import { parseEnvironmentFile, withVariables } from '../options/environment-file.ts'
import type { Variables } from '../options/parser.ts'
import { parseServeOptions } from '../options/parser.ts'
import type { ServeFlags } from '../options/table.ts'
import { variableOf } from '../options/table.ts'
import { readJournal, updateJournal } from './journal.ts'
import { CONFIG_FILE, ENVIRONMENT_FILE, SERVICE } from './names.ts'
import type { OptionSources, OptionTexts } from './settings.ts'
import { changedVariables } from './settings.ts'
import { expandCommand } from './units.ts'

export type MemcachedConfig = Partial<ServeFlags>

/**
 * @param rigor `strict` while memcached still serves, because an error then costs nothing.
 * @throws Error if raftcached does not accept the file.
 */
export async function readConfig(host: ServiceHost, rigor?: 'strict'): Promise<MemcachedConfig> {
  const bytes = await host.readFile(CONFIG_FILE)
  if (bytes) return parseConfigFile(bytes, CONFIG_FILE, rigor ? undefined : () => {})
  throw new Error(`${CONFIG_FILE} does not exist: install memcached, or restore the file`)
}

export async function variablesOf(
  host: ServiceHost,
  { environment, environmentFiles }: UnitState,
): Promise<Variables> {
  const variables = { ...environment }
  for (const path of environmentFiles) {
    const { text, version } = await readEnvironmentFile(host, path)
    Object.assign(variables, parseEnvironmentFile(text, version))
  }
  return variables
}

export async function optionSources(
  host: ServiceHost,
  config: MemcachedConfig = {},
): Promise<OptionSources> {
  const [unit] = await host.units(SERVICE)
  const variables = await variablesOf(host, unit)
  return { config, variables, args: expandCommand(unit.command, variables) }
}

/** The options that override memcached.conf. @throws Error if the server would refuse a value. */
export async function serviceOverrides(host: ServiceHost): Promise<MemcachedConfig> {
  const { variables, args } = await optionSources(host)
  try {
    return parseServeOptions(variables, args)
  } catch (error) {
    const why = explain(error).replace(/^error: |\.$/g, '')
    throw new Error(`correct ${ENVIRONMENT_FILE} or the drop-ins of ${SERVICE}: ${why}`)
  }
}

/** The options of the service, from memcached.conf and its overrides. */
export async function serviceOptions(host: ServiceHost): Promise<MemcachedConfig> {
  const config = (await host.stat(CONFIG_FILE)) ? await readConfig(host) : {}
  return { ...config, ...(await serviceOverrides(host)) }
}

/** The service's `--cluster`. An invalid value of another variable must not prevent an undo. */
export async function serviceTokenPath(host: ServiceHost): Promise<string | undefined> {
  const { variables, args } = await optionSources(host)
  const name = variableOf('serve', 'cluster')
  return parseServeOptions({ [name]: variables[name] }, args).cluster
}

/** The settings take effect at the next start. The journal, if there is one, keeps the earlier values. */
export async function setServiceOptions(host: ServiceHost, settings: OptionTexts): Promise<void> {
  const changes = changedVariables((await optionSources(host)).variables, settings)
  const journal = await readJournal(host)
  if (journal) {
    const { text, version } = await readEnvironmentFile(host, ENVIRONMENT_FILE)
    const inFile = parseEnvironmentFile(text, version)
    const earlier = Object.fromEntries(
      Object.keys(changes).map((name) => [name, inFile[name] ?? null]),
    )
    await updateJournal(host, { variables: { ...earlier, ...journal.variables } })
  }
  await writeVariables(host, changes)
}

/** @param variables null removes a variable's line. */
export async function writeVariables(
  host: ServiceHost,
  variables: Readonly<Record<string, string | null | undefined>>,
): Promise<void> {
  const { text, version } = await readEnvironmentFile(host, ENVIRONMENT_FILE)
  let changed: string
  try {
    changed = withVariables(text, version, variables)
  } catch (error) {
    throw new Error(`${ENVIRONMENT_FILE}: ${explain(error)}`)
  }
  if (changed !== text) await host.writeFile(ENVIRONMENT_FILE, changed)
}

/** Only a backslash makes the version of systemd matter. */
async function readEnvironmentFile(
  host: ServiceHost,
  path: string,
): Promise<{ readonly text: string; readonly version: number }> {
  const text = (await host.readFile(path))?.toString() ?? ''
  return { text, version: text.includes('\\') ? await host.systemdVersion() : 0 }
}
