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
  isProven,
  isSafe,
  type Modes,
} from '../../src/transfer/cookie/report.ts'
import { entryOf, type FoundSession, findSessions } from '../../src/transfer/cookie/search.ts'
import { retrying } from '../../src/transfer/memcached/copy.ts'
import { ClusterPeer } from '../../src/transfer/memcached/peer.ts'
import { readCookie } from '../lib/hidden-input.ts'
import { io } from '../lib/io.ts'
import { printing, printProgress } from '../lib/output.ts'

const NOTHING_EVICTABLE =
  'Cache mode needs eviction. The guide "Tune" has the steps, under "If memcached ran with -M".'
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
    const sessions = await retrying(io, [store], () => findSessions(store, cookie))
    const lines = sessions
      .flatMap((session) => ['', ...linesOf(session, modes, clusterFlags)])
      .slice(1)
    await printing(async (out) => {
      for (const line of lines.length > 0 ? lines : describeNotFound(cookie))
        out.line(printableMessage(line))
    })
    if (!isProven(sessions, modes)) process.exitCode = 1
  } finally {
    store.close()
  }
}

function linesOf(session: FoundSession, modes: Modes, clusterFlags: string): string[] {
  const finding = [describeFound(session), describeSurvival(session, modes)]
  if (isSafe(session, modes) || (session.known && !needsKeeping(session.known))) return finding
  if (session.role === 'companion') return finding
  if (modes.lists.evict.length === 0) return [...finding, NOTHING_EVICTABLE]
  const commands = commandsToKeep(session, modes)
  const advice =
    commands.length > 0
      ? [
          session.role === 'session'
            ? 'To keep such keys, run:'
            : 'Only if such keys are sessions, run:',
          ...commands.map((line) => `  ${withFlags(line, clusterFlags)}`),
        ]
      : entryOf(session)
        ? [LIST_IS_FULL]
        : []
  return [...finding, ...describeEntry(session), ...advice]
}
