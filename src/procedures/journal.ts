/**
 * The journal of a procedure: what a later command cannot observe. The file exists from before the
 * first change until after the last, so it also says that the procedure is unfinished.
 */
import type { HostFiles } from '../io/service-host.ts'
import type { Shaped } from '../protocol/cluster/shape.ts'
import {
  hasShape,
  isBoolean,
  isName,
  isNumber,
  isText,
  listOf,
  oneOf,
  optional,
  orNull,
  parseObject,
  recordOf,
} from '../protocol/cluster/shape.ts'
import { violated } from '../protocol/invariant.ts'
import { JOURNAL_FILE, WORLD_READABLE } from './names.ts'

const PROCEDURES = {
  takeover: { noun: 'a takeover', command: 'raftcached takeover' },
  undo: { noun: 'an undo', command: 'raftcached takeover --undo' },
  invite: { noun: 'an invite', command: 'raftcached invite' },
  join: { noun: 'a join', command: 'raftcached join' },
  leave: { noun: 'a leave', command: 'raftcached leave' },
} as const
export type ProcedureName = keyof typeof PROCEDURES

const JOURNAL = {
  procedure: oneOf(...(Object.keys(PROCEDURES) as ProcedureName[])),
  /** What served the port before, and returns after a failure. */
  origin: oneOf('memcached', 'standalone', 'member', 'none'),
  /** The running units that systemd stops with the old server. */
  boundUnits: optional(listOf(isText, Number.POSITIVE_INFINITY)),
  /** What serve.env had before, for each changed variable; null if it had no such line. */
  variables: optional(recordOf(orNull(isText))),
  /** In Unix milliseconds, from when the switch may lose writes. Present once the last pass has begun. */
  lossFromMs: optional(isNumber),
  /** From when it may lose new keys. */
  unlistedFromMs: optional(isNumber),
  /** By when the old server had stopped; absent until that is known. */
  lossToMs: optional(isNumber),
  /** The subdirectory to which a join moves the earlier data. */
  setAside: optional(isName),
  /** Whether the leaving machine is the last of its cluster. */
  isLast: optional(isBoolean),
}
export type Journal = Shaped<typeof JOURNAL>

/** Every user can read the journal. @returns null if no procedure is unfinished. */
export async function readJournal(files: Pick<HostFiles, 'readFile'>): Promise<Journal | null> {
  const bytes = await files.readFile(JOURNAL_FILE)
  if (!bytes) return null
  const journal = parseObject(bytes.toString())
  if (hasShape(journal, JOURNAL)) return journal
  throw new Error(`${JOURNAL_FILE} is damaged: remove the file, and run the command again`)
}

/** Changes fields of the journal. The first call names the procedure and its origin. */
export async function updateJournal(host: HostFiles, fields: Partial<Journal>): Promise<void> {
  const journal = { ...(await readJournal(host)), ...fields }
  if (!hasShape(journal, JOURNAL))
    violated('a change without a journal', { fields: Object.keys(fields).join() })
  await host.writeFile(JOURNAL_FILE, `${JSON.stringify(journal)}\n`, WORLD_READABLE)
}

export async function removeJournal(host: HostFiles): Promise<void> {
  await host.remove(JOURNAL_FILE)
}

export function describeInterrupted({ procedure }: Journal): string {
  const { noun, command } = PROCEDURES[procedure]
  return `${noun} was interrupted: run ${command} again`
}

/** For a command that cannot tell whether the procedure is still running. */
export function describeUnfinished({ procedure }: Journal): string {
  const { noun, command } = PROCEDURES[procedure]
  return `${noun} is unfinished on this machine: unless it is still running, run sudo ${command} again`
}
