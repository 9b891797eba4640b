/**
 * Checks a server's files for corruption and mutual consistency (`raftcached verify`).
 *
 * The directory may be a copy taken while the server was running. Every checksummed byte is read,
 * nothing is modified, and a failure in one file does not stop the checks of the others.
 *
 * These count as corruption:
 *
 * - a checksum failure, or bytes after the end of a snapshot;
 * - a gap in the log, a decreasing term, or a replaced committed entry;
 * - an unfinished repair;
 * - a log that does not connect to the snapshot, or a vote older than the log;
 * - files of different clusters, groups or servers.
 *
 * Missing entries at the end of the log are detected only if another file refers to them.
 *
 * The normal results of a crash are not corruption: a torn write after the last seal, vote copies
 * that differ, or a temporary file. Bad padding in the vote file is only a note, as it is unused.
 */

import type { Disk } from '../../io/io.ts'
import { commandsIn, isCanonical } from '../../protocol/commands/commands.ts'
import { EMPTY_STEP, OUTAGE_NOOP, parseEmpty } from '../../protocol/commands/empty-lines.ts'
import { isKnownMigrationLine } from '../../protocol/commands/migration-lines.ts'
import { isRemovalLine } from '../../protocol/commands/removal-lines.ts'
import { isRunLine } from '../../protocol/commands/session-lines.ts'
import { counted } from '../../protocol/words.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  readKeystore,
} from '../keystore/keystore-file.ts'
import { describeRefusal, marksIn } from '../log/directory-marks.ts'
import { decodeFingerprint, FINGERPRINT_FILE } from '../log/fingerprint.ts'
import { readIdentityCopies } from '../log/identity.ts'
import type { LogEntry } from '../log/record.ts'
import { newestCopy, readVoteCopies } from '../log/vote-file.ts'
import { isUpToDate } from '../raft/term-runs.ts'
import type { HardState } from '../raft/types.ts'
import { KEYSTORE, SNAPSHOT, SNAPSHOT_PART } from '../snapshots/restore.ts'
import { type DataDirectory, findData } from './data-directory.ts'
import type { Finding } from './finding.ts'
import { type Beginning, LogSurvey, type SegmentReport } from './log-survey.ts'

/** A human-readable summary of a file. */
export interface FileReport {
  readonly path: string
  readonly what: string
}

export interface VerifyReport {
  readonly corruptionCount: number
  /** The log's last entry, and the last entry known to be committed. */
  readonly lastIndex: number
  readonly commitIndex: number
}

/**
 * @param onLine Called for each file and for each finding, in order.
 * @throws Error if the directory contains no server data.
 */
export async function verify(
  disk: Disk,
  directory: string,
  onLine: (line: FileReport | Finding) => void,
): Promise<VerifyReport> {
  const verifier = new Verifier(disk, await findData(disk, directory), onLine)
  return verifier.run()
}

class Verifier {
  readonly #disk: Disk
  readonly #data: DataDirectory
  readonly #onLine: (line: FileReport | Finding) => void
  #corruptionCount = 0

  constructor(disk: Disk, data: DataDirectory, onLine: (line: FileReport | Finding) => void) {
    this.#disk = disk
    this.#data = data
    this.#onLine = onLine
  }

  async run(): Promise<VerifyReport> {
    if (this.#data.isServer) {
      await this.#checkIdentity()
      await this.#checkFingerprint()
    }
    const keystore = await this.#checkGroupFile(KEYSTORE)
    const snapshot = await this.#checkGroupFile(SNAPSHOT)
    const log = await this.#checkLog(newer(keystore, snapshot))
    if (keystore) this.#compareKeystore(KEYSTORE, keystore, log)
    if (snapshot) this.#compareKeystore(SNAPSHOT, snapshot, log)
    // Read the vote last, so that on a running server it is never older than the other files.
    const vote = this.#data.isServer ? await this.#checkVote() : null
    if (vote && vote.term < log.lastTerm) {
      const what = `its term ${vote.term} is older than the log's ${log.lastTerm}: the file is out of date`
      this.#report({ kind: 'damage', path: this.#path('vote'), what })
    }
    await this.#noteLeftovers()
    if (this.#data.isServer) await this.#noteMarks()
    const { lastIndex, commitIndex } = log
    return { corruptionCount: this.#corruptionCount, lastIndex, commitIndex }
  }

  async #checkIdentity(): Promise<void> {
    const path = this.#path('identity')
    const bytes = await this.#disk.readFile(path)
    if (bytes === null) return this.#report({ kind: 'damage', path, what: 'it is missing' })
    const { identity } = this.#data
    if (identity) {
      const { serverId, clusterId } = identity
      const membership = clusterId === null ? 'not yet in a cluster' : `of cluster ${clusterId}`
      this.#onLine({ path, what: `server ${serverId} ${membership}` })
    }
    for (const copy of readIdentityCopies(bytes)) {
      if (copy.identity !== null) continue
      const what = `this copy is corrupt; ${otherCopy(identity !== null)}`
      this.#report({ kind: 'damage', path, offset: copy.offset, what })
    }
  }

  /**
   * Validates the fingerprint file but does not compare it with the directory: it may be a copy.
   */
  async #checkFingerprint(): Promise<void> {
    const path = this.#path(FINGERPRINT_FILE)
    const bytes = await this.#disk.readFile(path)
    if (bytes === null) return
    const fingerprint = decodeFingerprint(bytes)
    if (!fingerprint) {
      const what =
        'the file is corrupt; on its next start the server asks its peers whether it is a copy'
      return this.#report({ kind: 'damage', path, what })
    }
    const { settledMs } = fingerprint
    const since = settledMs === 0 ? 'never relocated' : `confirmed at ${settledMs} (Unix ms)`
    this.#onLine({
      path,
      what: `fingerprint that distinguishes this directory from copies; ${since}`,
    })
  }

  async #checkVote(): Promise<HardState | null> {
    const path = this.#path('vote')
    const { identity } = this.#data
    if (!(await this.#disk.list(this.#data.path)).includes('vote')) {
      const isJoined = !identity || identity.clusterId !== null
      if (isJoined) this.#report({ kind: 'damage', path, what: 'it is missing' })
      return null
    }
    if (!identity) {
      const what = 'not checked: its checksums require the server ID from the identity file'
      this.#report({ kind: 'note', path, what })
      return null
    }
    const file = await this.#disk.open(path, { create: false })
    const copies = await readVoteCopies(file, identity.serverId).finally(() => file.close())
    const newest = copies[newestCopy(copies)]?.hardState ?? null
    const inWords = newest ? describeVote(newest) : 'unknown'
    const goodCount = copies.filter(({ hardState }) => hardState !== null).length
    this.#onLine({ path, what: `${inWords}; ${goodCount} of ${copies.length} copies good` })
    for (const { offset, hardState, isPadded } of copies) {
      if (!hardState) {
        const what = `this copy is corrupt; ${otherCopy(newest !== null)}`
        this.#report({ kind: 'damage', path, offset, what })
        continue
      }
      if (!isPadded) {
        const what = 'the padding after this copy is not blank; it is never read'
        this.#report({ kind: 'note', path, offset, what })
      }
      if (newest && describeVote(hardState) !== describeVote(newest)) {
        const what = `this copy says ${describeVote(hardState)}; this is normal after a crash between the two writes`
        this.#report({ kind: 'note', path, offset, what })
      }
    }
    return newest
  }

  /** @returns null if the file is missing or corrupt. */
  async #checkGroupFile(name: string): Promise<KeystoreHeader | null> {
    const { groupDirectory } = this.#data
    if (groupDirectory === null) return null
    return checkItems(this.#disk, `${groupDirectory}/${name}`, (line) => this.#report(line))
  }

  /** @param covered The keystore file or snapshot that covers the compacted entries. */
  async #checkLog(covered: KeystoreHeader | null): Promise<LogSurvey> {
    const { identity, group, logDirectory } = this.#data
    const log = await LogSurvey.run({
      disk: this.#disk,
      directory: logDirectory,
      clusterId: identity?.clusterId ?? null,
      group,
      coveredIndex: covered?.index ?? 0,
      checkEntry,
      onSegment: (report, findings) => {
        this.#onLine({ path: report.path, what: describeSegment(report) })
        for (const finding of findings) this.#report(finding)
      },
    })
    await log.close()
    if (log.segmentCount === 0 && (identity?.clusterId || covered)) {
      this.#report({ kind: 'damage', path: logDirectory, what: 'there is no log' })
    }
    const { beginning, repairTarget } = log
    if (beginning && beginning.base.index > (covered?.index ?? 0)) {
      const { path, base } = beginning
      const what = `${describeGap(beginning)}, and no keystore file covers the gap; the missing entries must be replicated from another server`
      this.#report({ kind: 'damage', path, offset: 0, index: base.index, what })
    }
    if (repairTarget.index > 0 && !(covered && isUpToDate(covered, repairTarget))) {
      const what = `corruption truncated this log, which was durable up to entry ${repairTarget.term}/${repairTarget.index}; the missing entries must be replicated from another server`
      this.#report({ kind: 'damage', path: logDirectory, index: repairTarget.index, what })
    }
    if (log.commitIndex > log.lastIndex && this.#corruptionCount === 0) {
      const what = `entry ${log.commitIndex} was committed, and the log ends at ${log.lastIndex}`
      this.#report({ kind: 'damage', path: logDirectory, what })
    }
    return log
  }

  /** Checks that a keystore file and the log agree on the cluster and on the file's last entry. */
  #compareKeystore(name: string, header: KeystoreHeader, log: LogSurvey): void {
    const { clusterId, group, index, term } = header
    const path = `${this.#data.groupDirectory}/${name}`
    const expected = this.#data.identity?.clusterId ?? log.clusterId
    const expectedGroup = this.#data.group ?? log.group
    if (
      (expected !== null && clusterId !== expected) ||
      (expectedGroup !== null && group !== expectedGroup)
    ) {
      const what = `it belongs to cluster ${clusterId}, group ${group}, not to cluster ${expected}, group ${expectedGroup}`
      this.#report({ kind: 'damage', path, what })
      return
    }
    if (name === SNAPSHOT) return this.#noteSnapshot(path)
    const termInLog = log.termAt(index)
    const isWhole = log.segmentCount > 0 && log.findings.every(({ kind }) => kind !== 'damage')
    if (isWhole && index > log.lastIndex) {
      const what = `it is ahead of the log, which ends at entry ${log.lastIndex}`
      this.#report({ kind: 'damage', path, index, what })
    } else if (termInLog !== null && termInLog !== term) {
      const what = `its last entry is ${term}/${index}, the log's is ${termInLog}/${index}`
      this.#report({ kind: 'damage', path, index, what })
    }
  }

  /** A leader's snapshot may legitimately be ahead of the log or conflict with it. */
  #noteSnapshot(path: string): void {
    const what =
      'complete snapshot from a leader; the next start installs it if it is newer than the keystore file'
    this.#report({ kind: 'note', path, what })
  }

  async #noteLeftovers(): Promise<void> {
    const { path, groupDirectory, logDirectory, isServer } = this.#data
    const directories = [...(isServer ? [path] : []), groupDirectory, logDirectory]
    for (const directory of directories) {
      if (directory === null) continue
      for (const name of await this.#disk.list(directory)) {
        if (!name.endsWith('.tmp') && name !== SNAPSHOT_PART) continue
        const what =
          'incomplete file left by a shutdown or by copying a running server; it is ignored'
        this.#report({ kind: 'note', path: `${directory}/${name}`, what })
      }
    }
  }

  async #noteMarks(): Promise<void> {
    const { path } = this.#data
    const marks = await marksIn(this.#disk, path)
    const what = marks.isMarkedAside
      ? 'a join is unfinished, so the next start as a member sets this data aside'
      : describeRefusal(marks, path)
    if (what !== null) this.#report({ kind: 'note', path, what })
  }

  #path(name: string): string {
    return `${this.#data.path}/${name}`
  }

  #report(line: FileReport | Finding): void {
    if ('kind' in line && line.kind === 'damage') this.#corruptionCount++
    this.#onLine(line)
  }
}

/**
 * Checks a keystore file, snapshot or backup.
 * @returns null if the file is missing or corrupt; corruption is reported to `onLine`.
 */
export async function checkItems(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  onLine: (line: FileReport | Finding) => void,
): Promise<KeystoreHeader | null> {
  let itemCount = 0
  let valueBytes = 0
  try {
    const header = await readKeystore(disk, path, (_key, { value }) => {
      itemCount++
      valueBytes += value.length
    })
    if (!header) return null
    const { index, term, flushAtMs } = header
    const held = `${counted(itemCount, 'item')}, ${valueBytes} bytes of values`
    const flush = flushAtMs === 0 ? '' : `, to be flushed at ${flushAtMs} (Unix ms)`
    onLine({ path, what: `${held}, as of entry ${term}/${index}${flush}` })
    return header
  } catch (error) {
    if (!(error instanceof KeystoreCorruptError || error instanceof SyntaxError)) throw error
    const what = error.message.startsWith(`${path}: `)
      ? error.message.slice(path.length + 2)
      : error.message
    onLine({ kind: 'damage', path, what })
    return null
  }
}

function newer(a: KeystoreHeader | null, b: KeystoreHeader | null): KeystoreHeader | null {
  return a && a.index >= (b?.index ?? 0) ? a : b
}

function otherCopy(isGood: boolean): string {
  return isGood ? 'the other copy is used' : 'so is the other copy'
}

function describeGap({ base, before }: Beginning): string {
  if (base.index > before.index) {
    return `entries ${before.index + 1} to ${base.index} are missing before it`
  }
  return `it starts after entry ${base.term}/${base.index}, which does not match the preceding segment`
}

function checkEntry({ body, config }: LogEntry): string | null {
  if (config || isRaftEntry(body)) return null
  const isKnown = (part: Buffer) =>
    isCanonical(part) ||
    isRunLine(part) ||
    isKnownMigrationLine(part) ||
    isRemovalLine(part) ||
    parseEmpty(part) !== null ||
    part.equals(EMPTY_STEP)
  const unknown = commandsIn(body).find((part) => !isKnown(part))
  if (!unknown) return null
  const text = unknown.toString('latin1', 0, 20)
  return `this version does not recognize the command: ${JSON.stringify(text)}`
}

function isRaftEntry(body: Buffer): boolean {
  const text = body.toString('latin1', 0, 20)
  return text === 'noop\r\n' || text === 'time\r\n' || body.equals(OUTAGE_NOOP)
}

function describeVote({ term, vote }: HardState): string {
  return `term ${term}, ${vote === '' ? 'no vote' : `vote for ${vote}`}`
}

function describeSegment(report: SegmentReport): string {
  const { bytes, entryCount, sealCount, lowestIndex, highestIndex } = report
  const seals = counted(sealCount, 'seal')
  if (entryCount === 0) return `no entries, ${seals}, ${bytes} bytes`
  if (entryCount === 1) return `entry ${lowestIndex}, ${seals}, ${bytes} bytes`
  return `${entryCount} entries (${lowestIndex} to ${highestIndex}), ${seals}, ${bytes} bytes`
}
