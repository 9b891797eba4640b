/** `raftcached usage --cookie`: shows whether the session of a browser is kept. */

import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { withFlags } from '../../src/admin/store-view.ts'
import { listsIn } from '../../src/protocol/cluster/eviction-settings.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { needsKeeping } from '../../src/protocol/programs/known-keys.ts'
import { Cookie } from '../../src/transfer/cookie/cookie.ts'
import {
  commandsToKeep,
  describeEntry,
  describeFound,
  describeNotFound,
  describeSurvival,
  isDispensable,
  isProven,
  isSafe,
  type Modes,
  settledUnder,
} from '../../src/transfer/cookie/report.ts'
import { type FoundSession, findSessions } from '../../src/transfer/cookie/search.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { scanSessions } from '../../src/transfer/memcached/session-scan.ts'
import { readCookie } from '../lib/hidden-input.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'
import { linesOfScan } from './usage-report.ts'

const NOTHING_EVICTABLE =
  'Cache mode needs eviction. The guide "Tune" has the steps, under "If memcached ran with -M".'
const IF_CACHE =
  'If they are cache, say so with raftcached config except --add PREFIX, or with except-suffix.'
const NO_KNOWN_SESSIONS = 'No key looks like a session of a known program.'
const LIST_IS_FULL =
  'The list has no room for another entry: replace some entries by a shorter prefix.'

export async function checkCookie(cluster: ClusterAccess, clusterFlags: string): Promise<void> {
  const store = new ClusterPeer(cluster)
  try {
    // The settings come first, so that nobody pastes a cookie for a server that is down.
    const settings = await retrying(io, [store], () => store.stats('settings'))
    const modes = {
      lists: listsIn(settings),
      isCacheMode: settings.get('cache_mode') === 'on',
      isVolatile: settings.has('volatile_cache'),
      persistsSessions: settings.has('persist_sessions'),
    }
    const cookie = new Cookie(await readCookie())
    printProgress('examining all keys')
    const sessions = await retrying(io, [store], () =>
      findSessions(store, cookie, settledUnder(modes.lists)),
    )
    if (sessions.length > 0) {
      await print(sessions.flatMap((each) => ['', ...linesOf(each, modes, clusterFlags)]).slice(1))
    } else await print(describeNotFound(cookie))
    if (sessions.length === 0 && cookie.count > 0) {
      const scan = await retrying(io, [store], () => scanSessions(io, store, modes.lists))
      await print(linesOfScan(scan, settings, clusterFlags, NO_KNOWN_SESSIONS))
    }
    if (!isProven(sessions, modes)) process.exitCode = 1
  } finally {
    store.close()
  }
}

function print(lines: readonly string[]): Promise<void> {
  return printing(async (out) => {
    for (const line of lines) out.line(printableMessage(line))
  })
}

function linesOf(session: FoundSession, modes: Modes, clusterFlags: string): string[] {
  const finding = [describeFound(session), describeSurvival(session, modes)]
  if (isSafe(session, modes) || (session.known && !needsKeeping(session.known))) return finding
  if (isDispensable(session, modes)) return [...finding, 'The lists name such keys as cache.']
  if (modes.lists.evict.length === 0) return [...finding, NOTHING_EVICTABLE]
  const commands = commandsToKeep(session, modes)
  const advice =
    commands.length > 0
      ? [
          session.role === 'session'
            ? 'To keep such keys, run:'
            : 'Unless such keys are only cache, run:',
          ...commands.map((line) => `  ${withFlags(line, clusterFlags)}`),
        ]
      : session.entry && session.entry.missedCount === 0
        ? [LIST_IS_FULL]
        : []
  const ifCache = session.role === 'session' ? [] : [IF_CACHE]
  return [...finding, ...describeEntry(session), ...advice, ...ifCache]
}
