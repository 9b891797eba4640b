/** A takeover of a machine that raftcached already serves. It can only add kept prefixes. */

import { changeEviction } from '../admin/change-eviction.ts'
import { wordsWithPrefixes } from '../options/prefixes.ts'
import type { EvictionLists, ListName, PrefixList } from '../protocol/cluster/eviction-settings.ts'
import {
  ALL_KEYS,
  coversPrefix,
  describeList,
  LIST_NAMES,
  LISTS,
  listsIn,
  prefixesOf,
  shellWordsOf,
  unionOf,
  withoutPrefixes,
} from '../protocol/cluster/eviction-settings.ts'
import { escapeKey } from '../protocol/escaped-key.ts'
import { logoutIndexesOf } from '../protocol/programs/logout-indexes.ts'
import { ClusterPeer } from '../transfer/memcached/peer.ts'
import type { ChosenLists } from '../transfer/memcached/recommendation.ts'
import { accessByToken } from './membership.ts'
import { DATA_DIRECTORY, ENVIRONMENT_FILE, SERVICE } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { awaitService, serviceAccess } from './service.ts'
import { serviceOptions, setServiceOptions } from './service-options.ts'
import { chosenLists, isClosedToPlainClients } from './settings.ts'
import type { HostState } from './state.ts'
import type { TakeoverRequest } from './takeover-plan.ts'

const CHANGE_MS = 10_000
const MODE_STAYS = `a repeated takeover changes no mode, so possible sessions still survive a restart: in ${ENVIRONMENT_FILE}, remove RAFTCACHED_PERSIST_SESSIONS and set RAFTCACHED_VOLATILE_CACHE=1, and then restart the service`
const GUESS_STAYS_OFF = `a repeated takeover changes no mode: for possible sessions, set RAFTCACHED_PERSIST_SESSIONS=1 in ${ENVIRONMENT_FILE}, and restart the service`

export async function repeatTakeover(
  run: ProcedureRun,
  state: HostState,
  request: TakeoverRequest,
): Promise<void> {
  const { host, operator } = run
  if (!state.isServiceActive) {
    operator.say(`Starting ${SERVICE}, which was not running`)
    await awaitService(host, state).catch(() => {
      throw new Error(
        `raftcached has replaced memcached, but cannot start: see journalctl --unit ${SERVICE}, or add --undo`,
      )
    })
  }
  if (request.cookie !== undefined)
    throw new Error('raftcached has already replaced memcached: run raftcached usage --cookie')
  if (request.replace)
    operator.warn(`--replace deletes nothing, because the data in ${DATA_DIRECTORY} is in use`)
  if (request.possibleSessions === false && !state.token) {
    const { cacheMode, volatileCache, persistSessions } = await serviceOptions(host)
    if (persistSessions || (cacheMode && !volatileCache)) operator.warn(MODE_STAYS)
  }
  if (request.possibleSessions && !(await serviceOptions(host)).persistSessions)
    operator.warn(GUESS_STAYS_OFF)
  const unchanged = 'raftcached has already replaced memcached, and nothing more has to change.'
  if (!LIST_NAMES.some((name) => request[name])) return operator.say(unchanged)
  const options = await serviceOptions(host)
  const [wanted, configured] = [chosenLists(request, {}), chosenLists({}, options)]
  // This command has no credentials, so it can compare a secured server only with its options.
  const isSecured = !state.token && isClosedToPlainClients(options)
  const cluster = state.token ? accessByToken(run.io, state.token) : await serviceAccess(run)
  const stored = isSecured
    ? { ...configured, evict: configured.evict ?? [ALL_KEYS], keep: configured.keep ?? [] }
    : listsIn(await run.askStats(run.using(new ClusterPeer(cluster)), 'settings'))
  const prefixes = prefixesToAdd(wanted, configured, stored)
  if (prefixes.length === 0) return operator.say(unchanged)
  // A member's options do not record what was added, so a rerun could not tell what was removed.
  if (state.token || options.join || isSecured)
    throw notApplied('keep', `--add ${shellWordsOf(prefixes)}`)
  await changeEviction(cluster, { name: 'keep', how: 'add', prefixes }, CHANGE_MS, operator.note)
  await setServiceOptions(host, {
    keep: wordsWithPrefixes(options.keep, describeList(prefixes).split(' ')).join(),
  })
  operator.say(
    `raftcached has already replaced memcached, and now also keeps ${describeList(prefixes)}`,
  )
}

/**
 * Pure.
 * @param configured The lists in the service's options. @param stored The lists in force.
 * @throws Error that names the command for a list which would make keys evictable, or undo `raftcached config`.
 */
export function prefixesToAdd(
  wanted: ChosenLists,
  configured: ChosenLists,
  stored: EvictionLists,
): PrefixList {
  const missingFrom = (list: PrefixList, words: PrefixList = []): PrefixList =>
    words.filter((word) => !coversPrefix(list, prefixesOf([word])[0] as string))
  const { evict = stored.evict, keep = [] } = wanted
  const { except: excepted = [] } = stored
  for (const name of ['keepId', 'exceptSuffix'] as const) {
    const missing = withoutPrefixes(wanted[name] ?? [], stored[name] ?? [])
    if (missing.length > 0) throw notApplied(name, `--add ${shellWordsOf(missing)}`)
  }
  for (const name of ['keep', 'except', 'keepId', 'exceptSuffix'] as const) {
    if (wanted[name]?.length === 0 && stored[name]?.length) throw notApplied(name, 'none')
  }
  if (String(evict.toSorted()) !== String(stored.evict.toSorted()))
    throw notApplied('evict', shellWordsOf(evict))
  const except = missingFrom(excepted, wanted.except)
  if (except.length > 0) throw notApplied('except', `--add ${shellWordsOf(except)}`)
  const blocking = excepted.filter((word) => missingFrom([word], keep).length < keep.length)
  if (blocking.length > 0) throw notApplied('keep', `--remove ${shellWordsOf(blocking)}`, 'except')
  const named = missingFrom(stored.keep, keep)
  const indexes = logoutIndexesOf(prefixesOf(named)).map(({ prefix }) => escapeKey(prefix))
  const added = unionOf(named, missingFrom([...stored.keep, ...named], indexes))
  if (missingFrom(configured.keep ?? [], added).length === added.length) return added
  throw notApplied('keep', `--add ${shellWordsOf(added)}`)
}

function notApplied(flag: ListName, words: string, setting: ListName = flag): Error {
  return new Error(
    `raftcached has already replaced memcached, and --${LISTS[flag].word} differs from the stored setting, which stays: to change it, run raftcached config ${LISTS[setting].word} ${words}`,
  )
}
