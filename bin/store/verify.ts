/**
 * `raftcached verify`: checks a server's files, and prints a line for each file and each problem.
 */
import type { Command } from 'commander'
import type { Disk } from '../../src/io/io.ts'
import { readOnlyDisk } from '../../src/io/read-only-disk.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { isFile } from '../../src/server/inspect/data-directory.ts'
import { describeFinding, type Finding } from '../../src/server/inspect/finding.ts'
import { checkItems, type FileReport, verify } from '../../src/server/inspect/verify.ts'
import { INPUT_NAME, inputDisk } from '../lib/backup-pipe.ts'
import { io } from '../lib/io.ts'
import { ProgressLine, printing } from '../lib/output.ts'
import { PIPE } from '../lib/output-stream.ts'

export function register(program: Command): void {
  program
    .command('verify <path>')
    .description(
      "verify every checksum and index in a server's data or a backup; exit 1 on corruption",
    )
    .addHelpText(
      'after',
      `
Prints one line per file, and one per problem with its file, byte offset and entry. Expected
effects of a crash, such as a torn write at the end of the log, are notes and not corruption.

This command is read-only. It works on a running server's directory, and on a copy. A running
server may write a snapshot and compact its log meanwhile; if the files then do not match, run
the command again or make a new copy.

With - as the path, it verifies a backup on standard input.

Examples:
  raftcached verify ./data/srv-7001
  gunzip < backup.gz | raftcached verify -`,
    )
    .action((path: string) => verifyPath(path))
}

/** @param path A data directory, or a snapshot such as a backup. @throws Error on corruption. */
function verifyPath(path: string): Promise<void> {
  return printing(async (out) => {
    const progress = new ProgressLine(io.clock)
    const disk = readOnlyDisk(io.disk, (byteCount) => {
      progress.add(byteCount)
      if (out.isEmpty) return
      progress.clear()
      return out.flush()
    })
    const onLine = (line: FileReport | Finding) => {
      const text = 'kind' in line ? describeFinding(line) : `${line.path}: ${line.what}`
      out.line(printableMessage(text))
    }
    const check = async (): Promise<string> => {
      if (path !== PIPE) {
        return ((await isFile(disk, path)) ? verifyItems : verifyServer)(disk, path, onLine)
      }
      return verifyItems(
        inputDisk((byteCount) => progress.add(byteCount)),
        INPUT_NAME,
        onLine,
      )
    }
    await check()
      .then((well) => out.line(`all is well${well}`))
      .finally(() => progress.clear())
  })
}

type OnLine = (line: FileReport | Finding) => void

async function verifyItems(
  disk: Pick<Disk, 'list' | 'open'>,
  path: string,
  onLine: OnLine,
): Promise<string> {
  if (!(await checkItems(disk, path, onLine))) throw new Error(`${path} is damaged`)
  return ''
}

async function verifyServer(disk: Disk, directory: string, onLine: OnLine): Promise<string> {
  const { corruptionCount, lastIndex, commitIndex } = await verify(disk, directory, onLine)
  if (corruptionCount > 0) {
    const things = corruptionCount === 1 ? 'one thing is' : `${corruptionCount} things are`
    throw new Error(`${directory}: ${things} damaged`)
  }
  return `: the log ends at entry ${lastIndex}, ${commitIndex} is known committed`
}
