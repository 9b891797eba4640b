/** Examines all keys of a store for sessions that its lists do not keep. */

import type { Io } from '../../io/io.ts'
import {
  formsOf,
  listsIn,
  prefixesIn,
  shellWordsOf,
} from '../../protocol/cluster/eviction-settings.ts'
import { keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { retrying } from './copy.ts'
import type { SurveyedPrefix } from './key-groups.ts'
import type { Peer } from './peer.ts'
import { fateOf } from './recommendation.ts'
import { survey } from './survey.ts'

export interface SessionScan {
  /** The sessions and possible sessions that are not kept. */
  readonly missed: readonly SurveyedPrefix[]
  /** These keep the recognized keys among them. */
  readonly commands: readonly string[]
  /** These keep the other keys, if the operator knows that they are sessions. */
  readonly commandsIfSessions: readonly string[]
}

export async function scanSessions(io: Io, store: Peer): Promise<SessionScan> {
  const lists = listsIn(await retrying(io, [store], () => store.stats('settings')))
  const { prefixes } = await retrying(io, [store], () =>
    survey(io, [store], prefixesIn(lists), formsOf(lists.keepId)),
  )
  const missed = prefixes.filter((row) => fateOf(row, lists) === 'copy')
  const found = missed.flatMap(({ known }) => known ?? [])
  return {
    missed,
    commands: keepAdviceFor({ ...lists, found, isVolatile: false })?.commands ?? [],
    commandsIfSessions: missed.flatMap(({ known, form, isFormShared }) =>
      known || !form || isFormShared
        ? []
        : `raftcached config keep-id --add ${shellWordsOf([escapeKey(form)])}`,
    ),
  }
}
