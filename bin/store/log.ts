/** `raftcached log`: prints a server's log, one line for each write. */
import type { Command } from 'commander'
import { type Disk, sleep } from '../../src/io/io.ts'
import { readOnlyDisk } from '../../src/io/read-only-disk.ts'
import { commandsIn, parseCommand } from '../../src/protocol/commands/commands.ts'
import { victimsIn } from '../../src/protocol/commands/removal-lines.ts'
import { withoutNumber } from '../../src/protocol/commands/session-lines.ts'
import { hasVerb, isStoreVerb, verbAt } from '../../src/protocol/commands/table.ts'
import { printable, printableKey } from '../../src/protocol/printable.ts'
import { findData } from '../../src/server/inspect/data-directory.ts'
import { describeFinding } from '../../src/server/inspect/finding.ts'
import { LogFollower } from '../../src/server/inspect/log-follower.ts'
import { LogSurvey } from '../../src/server/inspect/log-survey.ts'
import type { LogEntry } from '../../src/server/log/record.ts'
import { ESCAPES, isoTime } from '../lib/inspect.ts'
import { io } from '../lib/io.ts'
import { type Output, ProgressLine, printing } from '../lib/output.ts'

export function register(program: Command): void {
  program
    .command('log <dir>')
    .description("print the index, key and value of each write in a server's log")
    .option('--full', 'print every entry: index, term, time, command and value')
    .option('-f, --follow', 'print the last ten lines, then new entries until Ctrl-C')
    .addHelpText(
      'after',
      `
Prints set, add and cas entries in log order, omitting those that a later leader overwrote. An
add or cas appears even if it stored nothing. Deletes, evictions and other entries need --full.
The newest entries may be uncommitted; --follow reports on standard error if a later leader
overwrites them.

${ESCAPES}

This command is read-only. It works on a running server's directory, and on a copy.

Examples:
  raftcached log ./data/srv-7001 | tail
  raftcached log --follow ./data/srv-7001 | grep greeting
  diff <(raftcached log ./data/srv-7001) <(raftcached log ./data/srv-7002)`,
    )
    .action((directory: string, flags: LogFlags) => printLog(directory, flags))
}

interface LogFlags {
  readonly full?: boolean
  readonly follow?: boolean
}

/** How many existing lines `--follow` prints first. */
const NEWEST_LINES = 10
const FOLLOW_MS = 200

/** @throws Error if the log is corrupt, after printing everything readable. */
function printLog(directory: string, flags: LogFlags): Promise<void> {
  return printing(async (out) => {
    const progress = new ProgressLine(io.clock)
    let isPrinting = false
    const disk = readOnlyDisk(io.disk, (byteCount) => {
      if (isPrinting) return out.maybeFlush()
      progress.add(byteCount)
    })
    const { identity, group, logDirectory } = await findData(disk, directory)
    const clusterId = identity?.clusterId ?? null
    const log = await LogSurvey.run({ disk, directory: logDirectory, clusterId, group })
    try {
      progress.clear()
      if (log.segmentCount === 0) throw new Error(`${logDirectory}: no log is there`)
      isPrinting = true
      const newest: string[] = []
      await log.read((entry) => {
        for (const line of entryLines(entry, flags)) {
          if (!flags.follow) out.line(line)
          else if (newest.push(line) > NEWEST_LINES) newest.shift()
        }
      })
      for (const line of newest) out.line(line)
    } finally {
      await log.close()
    }
    const [damage] = log.findings.filter(({ kind }) => kind === 'damage')
    if (damage) throw new Error(`${describeFinding(damage)}; run raftcached verify DIR for details`)
    if (log.beginning) {
      const { index } = log.beginning.base
      process.stderr.write(
        `raftcached log: the log starts at entry ${index + 1}; for earlier writes, print the snapshot with raftcached keystore\n`,
      )
    }
    if (flags.follow) await followLog(disk, logDirectory, log, out, flags)
  })
}

/** Prints new entries as they are written, until the reader closes the output. */
async function followLog(
  disk: Disk,
  logDirectory: string,
  { clusterId, position }: LogSurvey,
  out: Output,
  flags: LogFlags,
): Promise<void> {
  const say = (what: string) => process.stderr.write(`raftcached log: ${what}\n`)
  const follower = new LogFollower(disk, logDirectory, clusterId ?? '', position, {
    onEntry(entry) {
      for (const line of entryLines(entry, flags)) out.line(line)
    },
    onReplaced: (index) => say(`entries from ${index} on are replaced by those of a later leader`),
    onMissing: (first, last) => say(`entries ${first} to ${last} are not in the log any more`),
  })
  try {
    for (;;) {
      await follower.poll()
      await out.flush()
      await sleep(io.timers, FOLLOW_MS)
    }
  } finally {
    await follower.close()
  }
}

export function entryLines(entry: LogEntry, { full }: LogFlags): string[] {
  // The body of a configuration is not made of commands.
  const bodies = entry.config ? [entry.body] : commandsIn(entry.body).flatMap(numberApart)
  return bodies.flatMap((body) => (full ? fullLines(entry, body) : writeLine(entry, body)) ?? [])
}

/** Splits off an idempotent write's sequence number, which is printed on its own line. */
function numberApart(body: Buffer): Buffer[] {
  const command = withoutNumber(body)
  const number = body.subarray(0, body.length - command.length)
  return number.length === 0 ? [body] : [number, command]
}

/** The line without `--full`; null for commands that store no value. */
function writeLine({ index }: LogEntry, body: Buffer): string | null {
  if (!isStoreVerb(verbAt(body))) return null
  const command = parseCommand(body)
  return `${index} ${printableKey(command.key)} ${printable(command.value)}`
}

function fullLines({ index, term, timeMs }: LogEntry, body: Buffer): string[] {
  const head = `${index} ${term} ${isoTime(timeMs)}`
  if (hasVerb(body, 'evict')) {
    return victimsIn(body).map(({ key, casUnique, expiresAtMs }) => {
      return `${head} evict ${printableKey(key)} ${casUnique} ${expiresAtMs}`
    })
  }
  const lineEnd = body.indexOf('\r\n')
  const line = printable(body.subarray(0, lineEnd))
  const value = isStoreVerb(verbAt(body)) ? ` ${printable(body.subarray(lineEnd + 2, -2))}` : ''
  return [`${head} ${line}${value}`]
}
