/**
 * The files that decide which side of a split token cluster survives (discovery/token/split-rules.ts). They are in
 * the group's directory, so a recovery leaves them behind together with the old data.
 */
import type { Disk } from '../../io/io.ts'
import {
  isBoolean,
  isCount,
  isName,
  isPort,
  isText,
  listOf,
  orNull,
  type Shaped,
  shaped,
} from '../../protocol/cluster/shape.ts'
import { MEMBERS_MAX } from '../../protocol/cluster/status.ts'
import { GROUP, groupDirectory } from './group-directory.ts'
import { JsonFile } from './json-file.ts'

export const FORMER_MAX = 4 * MEMBERS_MAX
export const PERIODS_MAX = 256

/** A recovery that may still prove to be a mistake. The field names are disk and wire format. */
export const LONE_RECOVERY = {
  /** Log time of the recovery; 0 if it is unknown. */
  timeMs: isCount,
  /** The epoch that it was meant to replace. A later epoch belongs to a separate recovery. */
  replacedEpoch: isCount,
  hasServed: isBoolean,
  /** The old members that the recovered server has told to stop. */
  dismissed: listOf(isName, MEMBERS_MAX),
}
export type LoneRecovery = Shaped<typeof LONE_RECOVERY>

export const PEER_ADDRESS = { host: isName, port: isPort }

const RECOVERY = {
  /** The members from before a recovery, and those of any other side that this server has met. */
  former: listOf(shaped(PEER_ADDRESS), FORMER_MAX),
  /** null unless this server was recovered, and no other has joined it. */
  lone: orNull(shaped(LONE_RECOVERY)),
}
export type RecoveryRecord = Shaped<typeof RECOVERY>

/** In log time. */
const PERIOD = { firstMs: isCount, lastMs: isCount }
export type MajorityPeriod = Shaped<typeof PERIOD>

const MAJORITY = { periods: listOf(shaped(PERIOD), PERIODS_MAX) }
const SUPERSEDED = {
  /** The ID of the cluster that goes on. */
  by: isName,
  why: isText,
}

export interface SplitFiles {
  readonly recovery: JsonFile<typeof RECOVERY>
  /** When the cluster had a leader and two or more voters. */
  readonly majority: JsonFile<typeof MAJORITY>
  /** While this file exists, even empty or corrupt, the data is not served. */
  readonly superseded: JsonFile<typeof SUPERSEDED>
}

export function splitFilesIn(disk: Disk, directory: string, clusterId: string): SplitFiles {
  const at = groupDirectory(directory, GROUP, clusterId)
  return {
    recovery: new JsonFile(disk, at, 'recovery', RECOVERY),
    majority: new JsonFile(disk, at, 'majority', MAJORITY),
    superseded: new JsonFile(disk, at, 'superseded', SUPERSEDED),
  }
}
