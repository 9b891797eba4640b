/** Checks a machine before a takeover, and shows which keys would be kept. It changes nothing. */

import { addressText } from '../io/io.ts'
import { listenerText } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import type { TypedLists } from '../options/prefixes.ts'
import { prefixWarnings, wordsWithPrefixes } from '../options/prefixes.ts'
import { variableOf } from '../options/table.ts'
import { variableWarnings } from '../options/variable-warnings.ts'
import {
  formsOf,
  LIST_NAMES,
  prefixesIn,
  prefixesOf,
} from '../protocol/cluster/eviction-settings.ts'
import { printableMessage } from '../protocol/printable.ts'
import { describeClientSettings } from '../protocol/programs/client-settings.ts'
import { softwareOfPrefix } from '../protocol/programs/known-keys.ts'
import { sizeText } from '../protocol/words.ts'
import { peakMemoryBytes } from '../server/limits/peak-memory.ts'
import { smallItemsWarning } from '../server/limits/small-items.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import type { SurveyedPrefix } from '../transfer/memcached/key-groups.ts'
import { assertKeysFit } from '../transfer/memcached/key-limit.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type {
  ChosenLists,
  GroupVerdict,
  Recommendation,
} from '../transfer/memcached/recommendation.ts'
import { describeKeys, recommend } from '../transfer/memcached/recommendation.ts'
import { softwareIn } from '../transfer/memcached/session-scan.ts'
import { type MemcachedSurvey, survey } from '../transfer/memcached/survey.ts'
import { surveyReport } from '../transfer/memcached/survey-report.ts'
import { watchedShare } from '../transfer/memcached/write-watch.ts'
import { dataFiles } from './data.ts'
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
import type { Operator, ProcedureRun } from './run.ts'
import { assertInstalled } from './service.ts'
import type { MemcachedConfig } from './service-options.ts'
import { optionSources, readConfig, serviceOverrides } from './service-options.ts'
import { chosenLists, describeModes, resolveOptions, settingsFor } from './settings.ts'
import { httpAddressOf } from './socket-addresses.ts'
import type { HostState } from './state.ts'

const ABOUT_QUESTIONS = `Some programs store sessions under random keys, and others store their cache that way. Say what these keys are.
Sessions are kept, so a flush no longer removes them. A restart removes cache. If you are unsure, the keys survive a restart, but not a flush.`
const VERDICTS: readonly [GroupVerdict, ...GroupVerdict[]] = ['unsure', 'sessions', 'cache']
/** The last question covers all smaller groups. */
const QUESTIONS_MAX = 10
/** A shorter window of lost writes is not announced. */
const SHORT_WINDOW_MS = 1_000

export interface TakeoverRequest extends TypedLists {
  readonly replace?: boolean
  /** False if the keys that only look like sessions are cache. */
  readonly possibleSessions?: boolean
}

export interface TakeoverPlan extends RunningMemcached {
  readonly config: MemcachedConfig
  readonly recommendation: Recommendation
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
  const surveyed = await retrying(io, [memcached], () =>
    survey(io, [memcached], prefixesIn(chosen), formsOf(chosen.keepId)),
  )
  const found = { ...surveyed, limitBytes: options.memoryLimit }
  const recommendation = await chooseKeys(run, found, chosen, flags.possibleSessions)
  const planned = resolveOptions(sources, settingsFor(sources, recommendation))
  for (const line of describeModes(planned)) say(line)
  const http = httpAddressOf(listeners, options)
  if (http)
    say(
      `raftcached also opens an HTTP port, ${addressText(http)}, with a web page and access to all keys. RAFTCACHED_HPORT=0 in ${ENVIRONMENT_FILE} closes it.`,
    )
  const software = [
    ...softwareIn(found.prefixes),
    ...prefixesOf(recommendation.lists.keep).flatMap((prefix) => softwareOfPrefix(prefix) ?? []),
  ]
  for (const line of describeClientSettings(software)) say(line)
  const ignored = variableWarnings('serve', sources.variables)
  for (const warning of [...ignored, ...prefixWarnings({ ...options, ...flags })]) warn(warning)
  const losesSessions = recommendation.rows.some(
    ({ known, fate }) => known?.use === 'session' && fate === 'cache',
  )
  if (losesSessions && !LIST_NAMES.some((name) => flags[name])) {
    throw new Error(
      `with the prefixes in ${ENVIRONMENT_FILE}, sessions would be lost: correct them, or choose the keys with --keep`,
    )
  }
  const copied = recommendation.rows.filter(({ fate }) => fate !== 'cache')
  const copiedCount = copied.reduce((sum, { items }) => sum + items, 0)
  assertKeysFit(io.process, copiedCount)
  const window = await describeWindow(memcached, found, copiedCount)
  if (window) say(window)
  return { peer: memcached, listeners, config, recommendation }
}

/** Which writes the switch can lose; null if even a listing is short. */
export async function describeWindow(
  memcached: Peer,
  { items, listingMs = 0 }: Pick<MemcachedSurvey, 'items' | 'listingMs'>,
  copiedCount: number,
): Promise<string | null> {
  if (listingMs <= SHORT_WINDOW_MS) return null
  const share = watchedShare(copiedCount, items)
  const watch = share < 1 ? await memcached.watchWrites(() => false) : null
  watch?.close()
  const upTo = (ms: number): string => `up to about ${Math.ceil(ms / 1_000)} s`
  const lost = 'The switch can lose the last writes, of'
  return watch
    ? `${lost} ${upTo(share * listingMs)}, or of ${upTo(listingMs)} if memcached is too busy to report them.`
    : `${lost} ${upTo(listingMs)}, which is how long memcached takes to list its keys.`
}

/** Shows the keys, and asks about possible sessions: one program's cache looks like another's sessions. */
async function chooseKeys(
  { operator }: ProcedureRun,
  found: MemcachedSurvey,
  chosen: ChosenLists,
  acceptsPossible = true,
): Promise<Recommendation> {
  let recommendation = recommend(found, chosen, acceptsPossible)
  const { rows } = recommendation
  for (const line of surveyReport(found, recommendation)) operator.say(line)
  const undecided = found.prefixes.filter(({ known }, at) => rows[at]?.fate === 'copy' && !known)
  const verdicts = await askVerdicts(operator, undecided)
  if ([...verdicts.values()].some((verdict) => verdict !== 'unsure')) {
    recommendation = recommend(found, chosen, acceptsPossible, verdicts)
    for (const line of surveyReport(found, recommendation)) operator.say(line)
  }
  for (const warning of recommendation.warnings) operator.warn(warning)
  if (recommendation.acceptsPossible || !recommendation.persistsSessions) return recommendation
  throw new Error(
    'without possible sessions, a restart would lose the recognized keys marked "copied": add their prefixes to --keep, or to --except',
  )
}

async function askVerdicts(
  operator: Operator,
  undecided: readonly SurveyedPrefix[],
): Promise<Map<SurveyedPrefix, GroupVerdict>> {
  const verdicts = new Map<SurveyedPrefix, GroupVerdict>()
  for (let at = 0; at < Math.min(undecided.length, QUESTIONS_MAX); at++) {
    const rows = undecided.slice(at, at + 1 < QUESTIONS_MAX ? at + 1 : undefined)
    const software = rows.find(({ partlyOf }) => partlyOf)?.partlyOf
    const hint = software ? `, of which some are sessions of ${software}` : ''
    const introduction = at === 0 ? `${ABOUT_QUESTIONS}\n` : ''
    const question = `${introduction}What are the ${printableMessage(describeKeys(rows))}${hint}?`
    const verdict = await operator.choose(question, VERDICTS)
    for (const row of rows) verdicts.set(row, verdict)
  }
  return verdicts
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
