/** Examines all keys of a server for sessions that some lists do not keep. */

import type { Io } from '../../io/io.ts'
import {
  type EvictionLists,
  formsOf,
  prefixesIn,
} from '../../protocol/cluster/eviction-settings.ts'
import { commandsFor, keepAdviceFor } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { fateOf } from './fates.ts'
import type { SurveyedPrefix } from './key-groups.ts'
import type { Peer } from './peer.ts'
import { survey } from './survey.ts'

export interface SessionScan {
  /** All that is recognized, whether or not its keys are kept. */
  readonly software: readonly string[]
  /** The sessions and possible sessions that are not kept. */
  readonly missed: readonly SurveyedPrefix[]
  /** The kept forms that also match values which are no sessions. */
  readonly tooWide: readonly SurveyedPrefix[]
  /** Whether any key is a recognized session, or looks like a session and is kept. */
  readonly hasSessions: boolean
  /** These keep the recognized keys among them. */
  readonly commands: readonly string[]
  /** These keep the other keys, if the operator knows that they are sessions. */
  readonly commandsIfSessions: readonly string[]
}

export async function scanSessions(
  io: Io,
  source: Peer,
  lists: EvictionLists,
): Promise<SessionScan> {
  const forms = formsOf(lists.keepId)
  const { prefixes } = await survey(io, [source], prefixesIn(lists), forms)
  const kept = prefixes.filter((row) => fateOf(row, lists) === 'keep')
  const missed = prefixes.filter((row) => fateOf(row, lists) === 'copy')
  const found = missed.flatMap(({ known }) => known ?? [])
  return {
    software: softwareIn(prefixes),
    missed,
    tooWide: kept.filter(
      ({ form, partlyOf, readableKeys }) =>
        (partlyOf || readableKeys?.length) && forms.some(({ text }) => text === form),
    ),
    hasSessions:
      prefixes.some(({ known, partlyOf }) => known?.use === 'session' || partlyOf) ||
      (lists.evict.length > 0 &&
        kept.some(({ mayBeSessions, hasShortIds }) => mayBeSessions || hasShortIds)),
    commands:
      keepAdviceFor({ keep: lists.keep, except: lists.except ?? [], found, isVolatile: false })
        ?.commands ?? [],
    commandsIfSessions: missed.flatMap(commandIfSessions),
  }
}

export function softwareIn(rows: readonly SurveyedPrefix[]): string[] {
  return rows.flatMap(({ known, partlyOf }) => known?.software ?? partlyOf ?? [])
}

export function commandIfSessions(row: SurveyedPrefix): string[] {
  const entry = row.form ?? row.prefix
  if (row.known || row.isFormShared || row.isPrefixShared || entry === '') return []
  return commandsFor([[row.form ? 'keep-id --add' : 'keep --add', [escapeKey(entry)]]])
}
