/**
 * `store verify`: checks a server's files, and prints a line for each file and for each problem.
 */
import type { Command } from 'commander'
import type { Disk } from '../../src/io/io.ts'
import { readOnlyDisk } from '../../src/io/read-only-disk.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { isFile } from '../../src/server/inspect/data-directory.ts'
import { describeFinding, type Finding } from '../../src/server/inspect/finding.ts'
import { checkItems, type FileReport, verify } from '../../src/server/inspect/verify.ts'
import { io } from '../lib/io.ts'
import { Progress, printing } from '../lib/output.ts'

export function register(program: Command): void {
  program
    .command('verify <path>')
    .description(
      "check every checksum and index in a server's data, or a backup; exit 1 if damaged",
    )
    .addHelpText(
      'after',
      `
Prints a line for each file, and for all that is off its file, byte, entry and what it is.
What a crash leaves, such as a torn end of the log, is a note and no damage.

Only reads, also while the server runs, and copies as well. A server that runs may write
its keystore and cut its log meanwhile; what does not fit then does at the next look, or
in the next copy.

Example:
  store verify ./data/srv-7001`,
    )
    .action((path: string) => verifyPath(path))
}

/**
 * @param path A server's directory, or one file of items, such as a backup.
 * @throws Error if something is damaged.
 */
function verifyPath(path: string): Promise<void> {
  return printing(async (out) => {
    const progress = new Progress(io.clock)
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
    const check = (await isFile(disk, path)) ? verifyItems : verifyServer
    await check(disk, path, onLine)
      .then((well) => out.line(`all is well${well}`))
      .finally(() => progress.clear())
  })
}

type OnLine = (line: FileReport | Finding) => void

async function verifyItems(disk: Disk, path: string, onLine: OnLine): Promise<string> {
  if (!(await checkItems(disk, path, onLine))) throw new Error(`${path} is damaged`)
  return ''
}

async function verifyServer(disk: Disk, directory: string, onLine: OnLine): Promise<string> {
  const { damageCount, lastIndex, commitIndex } = await verify(disk, directory, onLine)
  if (damageCount > 0) {
    const things = damageCount === 1 ? 'one thing is' : `${damageCount} things are`
    throw new Error(`${directory}: ${things} damaged`)
  }
  return `: the log ends at entry ${lastIndex}, ${commitIndex} is known committed`
}
