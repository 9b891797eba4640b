/** The settings of `raftcached serve` that are valid, but do not do what the operator meant. */

import { Option } from 'commander'
import { ignoredOptions, TUNING_FLAGS } from '../../../src/options/memcached.ts'
import { prefixWarnings } from '../../../src/options/prefixes.ts'
import { variableOfFlag } from '../../../src/options/table.ts'
import { isEvicting, keptEntriesOf } from '../../../src/protocol/cluster/eviction-settings.ts'
import {
  KEEP_SESSIONS_FIRST,
  overriddenSettings,
  type StoredSettings,
} from '../../../src/protocol/cluster/start-options.ts'
import { smallItemsWarning } from '../../../src/server/limits/small-items.ts'
import { startOptionsOf } from '../../../src/server/start.ts'
import { environmentWarnings, isUnit } from '../../lib/environment-warnings.ts'
import { cgroupWarning } from '../../lib/memory-limit.ts'
import { isInImage } from '../../lib/service-manager.ts'
import { assertNoDataMissed, otherDirectoryWarnings } from '../../lib/unit-directory.ts'
import { editedFile } from './config-file.ts'
import { isClustered, type ResolvedFlags } from './flags.ts'
import { listedPortWarnings } from './own-ports.ts'
import { isRoot } from './process.ts'

const TURN_EVICTION_ON = `${KEEP_SESSIONS_FIRST} raftcached config evict all`
const EVICTION_STAYS_OFF = `eviction stays off, because all stored items are kept, so writes fail while memory is full: to make the other items cache, ${TURN_EVICTION_ON}`
const EVICTION_IS_OFF = `the options differ from the stored setting evict, which applies: eviction stays off; add -M, or ${TURN_EVICTION_ON}`
const FLUSH_REMOVES_KEPT =
  'a flush (flush_all) removes the kept keys too, because cache mode is off'

/**
 * The settings that do not take effect as written, for the log and the status.
 * @throws SettingError if a unit would start empty, although a setting names data.
 */
export function settingWarnings(flags: ResolvedFlags, hasSocketUnit = false): string[] {
  const isMember = isClustered(flags)
  const nameOf = (name: string, flag: string): string => flags.variables.get(name) ?? flag
  return [
    ...environmentWarnings('serve', flags.data),
    ...flags.fileWarnings,
    ...dataInFileWarnings(flags),
    ...prefixWarnings(flags, isMember),
    ...idleVariableWarnings(flags, hasSocketUnit),
    ...listedPortWarnings(flags),
    isMember &&
      flags.volatileCache &&
      `a member of a cluster has no volatile cache, and stores all items on disk: remove ${nameOf('volatileCache', '--volatile-cache')}`,
    flags.given.tlsOptional &&
      !flags.tlsOptional &&
      `${nameOf('tlsOptional', '--tls-optional')} has no effect without a certificate: add --tls-cert and --tls-key`,
    cgroupWarning('-m', flags),
    smallItemsWarning('-m', flags.memoryLimit),
  ].filter((warning) => typeof warning === 'string')
}

function dataInFileWarnings({ inFile, data, config }: ResolvedFlags): string[] {
  if (!isUnit() || !inFile.data || !data || !config) return []
  const setting = `--data in ${editedFile(config)}`
  assertNoDataMissed(setting, inFile.data, data)
  return otherDirectoryWarnings(setting, inFile.data, data)
}

/** Such options are normal in memcached.conf, but a variable was written for raftcached. */
function idleVariableWarnings(flags: ResolvedFlags, hasSocketUnit: boolean): string[] {
  const rules: [isIdle: boolean, names: string[], when: string][] = [
    [true, TUNING_FLAGS.map((each) => new Option(each).attributeName()), 'in raftcached'],
    [
      ignoredOptions({ extended: flags.extended ?? [] }).length > 0,
      ['extended'],
      'except for idle_timeout',
    ],
    [!isRoot(), ['user'], 'unless root starts the server'],
    [!flags.daemon, ['logfile'], 'without -d'],
    [!flags.join && !flags.peers, ['clusterKey'], 'without --peers or --join'],
    [!flags.cluster && !flags.peers, ['joinAsCopy'], 'without --cluster or --peers'],
    [!flags.join, ['acceptPlain'], 'without --join'],
    [!isClustered(flags), ['zone', 'maxVoters', 'evictAfter'], 'on a single server'],
    [hasSocketUnit, ['listenBacklog'], "on systemd's sockets"],
    [
      hasSocketUnit ? !flags.variables.has('socket') : !flags.socket,
      ['socketMode'],
      'unless the server opens a Unix socket itself',
    ],
    [Boolean(flags.socket && !flags.join), ['listen', 'cport'], 'beside a Unix socket'],
    [Boolean(flags.persistSessions), ['volatileCache'], 'beside --persist-sessions'],
  ]
  return rules.flatMap(([isIdle, names, when]) => {
    const variables = isIdle ? names.flatMap((name) => flags.variables.get(name) ?? []) : []
    return variables.map((variable) => `${variable} has no effect ${when}: remove the variable`)
  })
}

/** For the status. `raftcached config` can change the answer at any time. */
export function overrideWarnings(flags: ResolvedFlags, stored: StoredSettings): string[] {
  // The options of a single server in a shell are no lasting configuration, and the next start applies changes.
  if (!isUnit() && !isInImage() && !isClustered(flags)) return []
  return overriddenSettings(stored, startOptionsOf(flags.given)).map(({ name, remedy }) => {
    const source = sourceOf(name, flags)
    return `${source} has no effect, because the stored setting differs: remove ${source} and restart, or ${remedy}`
  })
}

/** The variable or option that the operator has written for a stored setting. */
function sourceOf(name: string, { variables, disableEvictions }: ResolvedFlags): string {
  if (disableEvictions && (name === 'evict' || name === 'when-full')) return '-M'
  const variable = variableOfFlag(name === 'item-size' ? '--max-item-size' : `--${name}`)
  if ([...variables.values()].includes(variable)) return variable
  return name === 'item-size' ? '-I' : `--${name}`
}

/** What the stored settings mean for the keys, where the options suggest otherwise. */
export function evictionWarnings(
  flags: ResolvedFlags,
  { eviction, startOptions, cacheMode }: StoredSettings,
): string[] {
  const isMember = isClustered(flags)
  const warnings: string[] = []
  if (!isMember && !flags.disableEvictions && !flags.evict && !isEvicting(eviction)) {
    // `-M` would conflict with an option that needs eviction.
    const needsEviction =
      flags.cacheMode || flags.volatileCache || flags.persistSessions || flags.whenFull === 'evict'
    const isOverridden = !startOptions?.isEvictionDeferred && !needsEviction
    warnings.push(isOverridden ? EVICTION_IS_OFF : EVICTION_STAYS_OFF)
  }
  const isVolatile =
    !isMember && isEvicting(eviction) && (flags.volatileCache || flags.persistSessions)
  if (eviction && keptEntriesOf(eviction).length > 0 && !cacheMode && !isVolatile) {
    const step =
      isMember || flags.cacheMode ? 'run raftcached config cache-mode on' : 'add --cache-mode'
    warnings.push(isEvicting(eviction) ? `${FLUSH_REMOVES_KEPT}: ${step}` : FLUSH_REMOVES_KEPT)
  }
  return warnings
}
