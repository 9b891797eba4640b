/** The variables and arguments that systemd gives to raftcached-serve.service. */

import { explain } from '../../../src/admin/explain.ts'
import { parseEnvironmentFile, withVariables } from '../../../src/options/environment-file.ts'
import type { Variables } from '../../../src/options/parser.ts'
import { parseServeOptions } from '../../../src/options/parser.ts'
import { variableOf } from '../../../src/options/table.ts'
import type { OptionSources, OptionTexts } from '../../../src/procedures/settings.ts'
import { changedVariables } from '../../../src/procedures/settings.ts'
import { parseEnvironmentProperty, parseExecStart } from '../../../src/procedures/units.ts'
import { ENVIRONMENT_FILE, readText } from './files.ts'
import type { MemcachedConfig } from './memcached.ts'
import { propertyOf, SERVICE, systemctl } from './systemd.ts'

async function serviceVariables(): Promise<Variables> {
  const files = (await propertyOf(SERVICE, 'EnvironmentFiles')).match(/^\/.*(?= \()/gm) ?? []
  const version = await systemdVersion()
  return Object.assign(
    parseEnvironmentProperty(await propertyOf(SERVICE, 'Environment')),
    ...files.map((path) => parseEnvironmentFile(readText(path) ?? '', version)),
  )
}

async function serviceArguments(variables: Variables): Promise<string[]> {
  return parseExecStart(await propertyOf(SERVICE, 'ExecStart'), variables)
}

/** The options that override memcached.conf. @throws Error if the server would refuse a value. */
export async function serviceOverrides(): Promise<MemcachedConfig> {
  const variables = await serviceVariables()
  const args = await serviceArguments(variables)
  try {
    return parseServeOptions(variables, args)
  } catch (error) {
    throw new Error(
      `correct ${ENVIRONMENT_FILE} or the drop-ins of ${SERVICE}: ${explain(error).replace(/^error: |\.$/g, '')}`,
    )
  }
}

/** The service's `--cluster`. An invalid value of another variable must not prevent an undo. */
export async function serviceTokenPath(): Promise<string | undefined> {
  const [variables, name] = [await serviceVariables(), variableOf('serve', 'cluster')]
  return parseServeOptions({ [name]: variables[name] }, await serviceArguments(variables)).cluster
}

/** The text of serve.env with these settings. */
export async function environmentWith(settings: OptionTexts): Promise<string> {
  const [current, version] = [await serviceVariables(), await systemdVersion()]
  try {
    return withVariables(
      readText(ENVIRONMENT_FILE) ?? '',
      version,
      changedVariables(current, settings),
    )
  } catch (error) {
    throw new Error(`${ENVIRONMENT_FILE}: ${explain(error)}`)
  }
}

async function systemdVersion(): Promise<number> {
  return Number(/\d+/.exec(await systemctl('show', '--value', '--property=Version')))
}

export async function optionSources(config: MemcachedConfig): Promise<OptionSources> {
  const variables = await serviceVariables()
  return { config, variables, args: await serviceArguments(variables) }
}
