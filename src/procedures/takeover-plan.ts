/** Checks a machine before a takeover, and shows which keys would be kept. It changes nothing. */

import { addressText } from '../io/io.ts'
import { listenerText } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { offersKeysOverHttp } from '../options/http-keys.ts'
import type { TypedLists } from '../options/prefixes.ts'
import { prefixWarnings, wordsWithPrefixes } from '../options/prefixes.ts'
import { variableOf } from '../options/table.ts'
import { variableWarnings } from '../options/variable-warnings.ts'
import { LIST_NAMES, prefixesOf } from '../protocol/cluster/eviction-settings.ts'
import { describeClientSettings } from '../protocol/programs/client-settings.ts'
import { softwareOfPrefix } from '../protocol/programs/known-keys.ts'
import { sizeText } from '../protocol/words.ts'
import { peakMemoryBytes } from '../server/limits/peak-memory.ts'
import { smallItemsWarning } from '../server/limits/small-items.ts'
import { describeSurvival, isProven } from '../transfer/cookie/report.ts'
import { assertKeysFit } from '../transfer/memcached/key-limit.ts'
import type { Recommendation } from '../transfer/memcached/recommendation.ts'
import { softwareIn } from '../transfer/memcached/session-scan.ts'
import { dataFiles } from './data.ts'
import { holdOfMemcached } from './holds/memcached.ts'
import { forecastLoss, type OldClients } from './last-pass.ts'
import type { RunningMemcached } from './memcached.ts'
import { assertReplaceable, examineMemcached } from './memcached.ts'
import {
  CONFIG_FILE,
  DATA_DIRECTORY,
  ENVIRONMENT_FILE,
  MEMCACHED,
  SERVICE,
  SOCKET,
} from './names.ts'
import type { ProcedureRun } from './run.ts'
import { assertInstalled } from './service.ts'
import type { MemcachedConfig } from './service-options.ts'
import { optionSources, readConfig, serviceOverrides } from './service-options.ts'
import { chosenLists, describeModes, resolveOptions, settingsFor } from './settings.ts'
import { httpAddressOf } from './socket-addresses.ts'
import type { HostState } from './state.ts'
import { chooseKeys } from './takeover-keys.ts'

export interface TakeoverRequest extends TypedLists {
  readonly replace?: boolean
  /** Whether the keys that only look like sessions persist. By default, they are cache. */
  readonly possibleSessions?: boolean
  /** Whether a script runs the takeover. */
  readonly yes?: boolean
  /** A session cookie from the operator's browser. */
  readonly cookie?: string | undefined
}

export interface TakeoverPlan extends RunningMemcached {
  readonly config: MemcachedConfig
  readonly recommendation: Recommendation
  readonly clients: OldClients
}

export async function planTakeover(
  run: ProcedureRun,
  state: HostState,
  flags: TakeoverRequest,
): Promise<TakeoverPlan> {
  const {
    host,
    io,
    operator: { say, warn },
  } = run
  await assertMayTakeOver(host, state, flags)
  const config = await readConfig(host, 'strict')
  const { peer: memcached, listeners } = await examineMemcached(run, config)
  const sources = await optionSources(host, config)
  const options = resolveOptions(sources)
  const neededBytes = peakMemoryBytes(options.memoryLimit)
  if (neededBytes > host.memoryBytes) {
    const source = (await serviceOverrides(host)).memoryLimit
      ? `${variableOf('serve', 'memoryLimit')} in ${ENVIRONMENT_FILE}`
      : `-m in ${CONFIG_FILE}`
    warn(
      `a full server needs ${sizeText(neededBytes)} of memory, more than this machine has: lower ${source}`,
    )
  }
  const unusable = smallItemsWarning('-m', options.memoryLimit)
  if (unusable) warn(unusable)

  say(`Listing the keys of memcached at ${listeners.map(listenerText).join(', ')}`)
  // A rerun adds to the prefixes that the interrupted run has recorded.
  const earlier = state.journal ? options.keep : []
  const keep = flags.keep && wordsWithPrefixes(earlier, flags.keep)
  const keepId =
    flags.keepId && wordsWithPrefixes(state.journal ? options.keepId : [], flags.keepId)
  const chosen = chosenLists({ ...flags, keep, keepId }, options)
  const { found, recommendation, sessions } = await chooseKeys(run, {
    memcached,
    chosen,
    possibleSessions: flags.possibleSessions ?? (options.persistSessions || undefined),
    limitBytes: options.memoryLimit,
    cookie: flags.cookie,
  })
  const planned = resolveOptions(sources, settingsFor(sources, recommendation))
  for (const line of describeModes(planned)) say(line)
  const modes = {
    lists: recommendation.lists,
    isCacheMode: planned.cacheMode === true,
    isVolatile: planned.volatileCache === true,
    persistsSessions: planned.persistSessions === true,
  }
  for (const session of sessions) say(describeSurvival(session, modes))
  const isKept = sessions.length > 0 && modes.lists.evict.length === 0
  if (flags.yes && flags.cookie !== undefined && !isKept && !isProven(sessions, modes))
    throw new Error(
      'the cookie does not show that your sessions would be kept: run the command without --yes, or name the sessions with --keep instead of --cookie',
    )
  const given = await serviceOverrides(host)
  const http = httpAddressOf(listeners, options)
  if (http)
    say(
      `raftcached also opens an HTTP port, ${addressText(http)}, with a web page and ${offersKeysOverHttp(given) ? 'access to all keys' : 'metrics'}. RAFTCACHED_HPORT=0 in ${ENVIRONMENT_FILE} closes it.`,
    )
  const software = [
    ...softwareIn(found.prefixes),
    ...prefixesOf(recommendation.lists.keep).flatMap((prefix) => softwareOfPrefix(prefix) ?? []),
  ]
  for (const line of describeClientSettings(software)) say(line)
  const ignored = variableWarnings('serve', sources.variables)
  for (const warning of [...ignored, ...prefixWarnings({ ...options, ...flags })]) warn(warning)
  const losesSessions = recommendation.rows.some(
    ({ known, fate, verdict }) => known?.use === 'session' && fate === 'cache' && !verdict,
  )
  if (losesSessions && !LIST_NAMES.some((name) => flags[name])) {
    throw new Error(
      `with the prefixes in ${ENVIRONMENT_FILE}, sessions would be lost: correct them, or choose the keys with --keep`,
    )
  }
  const copied = recommendation.rows.filter(({ fate }) => fate !== 'cache')
  const copiedCount = copied.reduce((sum, { items }) => sum + items, 0)
  assertKeysFit(io.process, copiedCount)
  const hold = await holdOfMemcached(run, { peer: memcached, listeners })
  const loss = forecastLoss(await hold.whyImpossible(), found.listingMs ?? 0, copiedCount)
  if (loss.text) say(loss.text)
  const clients = {
    hold,
    isLossAccepted: loss.isOfAllWrites,
    isLoginLossAccepted: loss.isOfNewKeys,
  }
  return { peer: memcached, listeners, config, recommendation, clients }
}

async function assertMayTakeOver(
  host: ServiceHost,
  state: HostState,
  { replace }: TakeoverRequest,
): Promise<void> {
  await assertInstalled(host)
  if ((await serviceOverrides(host)).cluster)
    throw new Error('this machine belongs to a cluster: run raftcached join with a current token')
  if (state.isServiceActive || state.isSocketActive) {
    throw new Error(
      `${state.isServiceActive ? SERVICE : SOCKET} is in use beside memcached: stop it first`,
    )
  }
  // The data of an interrupted takeover is only a copy.
  const hasData = !state.journal && (await dataFiles(host)).length > 0
  if (!state.isMemcachedActive) {
    const data = hasData ? `with the items in ${DATA_DIRECTORY}` : 'empty'
    throw new Error(
      `${MEMCACHED} is not running: start it, or start raftcached ${data} by systemctl enable --now ${SERVICE} ${SOCKET}`,
    )
  }
  await assertReplaceable(host)
  if (hasData && !replace)
    throw new Error(
      `${DATA_DIRECTORY} has earlier data: add --replace to delete it, or move it away`,
    )
}
