/** `store keystore`: prints a snapshot or a backup, one line for each item. */
import type { Command } from 'commander'
import { readOnlyDisk } from '../../src/io/read-only-disk.ts'
import { printable, printableMessage } from '../../src/protocol/printable.ts'
import { findData, isFile } from '../../src/server/inspect/data-directory.ts'
import { type Item, STALE, WON } from '../../src/server/keystore/item-store.ts'
import {
  type KeystoreHeader,
  readKeystore,
  wallTimeOf,
} from '../../src/server/keystore/keystore-file.ts'
import { KEYSTORE, SNAPSHOT } from '../../src/server/snapshots/restore.ts'
import { ESCAPES, isoTime, printableKey } from '../lib/inspect.ts'
import { io } from '../lib/io.ts'
import { printing } from '../lib/output.ts'

export function register(program: Command): void {
  program
    .command('keystore <path>')
    .description(
      "print the items in a server's keystore file, or in a backup: key and value, a line each",
    )
    .option(
      '--full',
      'key, flags, when it expires or -, cas unique (,stale ,won where marked) and value',
    )
    .addHelpText(
      'after',
      `
Prints them in the order of the file, which differs between servers: sort before you
compare. The file is as of some entry of the log, and store verify says of which.

${ESCAPES}

Only reads, also while the server runs, and copies as well.

Examples:
  store keystore ./data/srv-7001 | grep '^user:'
  diff <(store keystore ./data/srv-7001 | sort) <(store keystore ./data/srv-7002 | sort)`,
    )
    .action((path: string, flags: { full?: boolean }) => printKeystore(path, flags.full === true))
}

/**
 * @param named A server's directory, or one file of items, such as a backup.
 * @throws Error if there is no keystore file, or if it is damaged. In that case the printed lines
 * may be wrong.
 */
function printKeystore(named: string, isFull: boolean): Promise<void> {
  return printing(async (out) => {
    const disk = readOnlyDisk(io.disk, () => out.maybeFlush())
    const onItem = (key: string, item: Item, header: KeystoreHeader) => {
      const fields = isFull ? itemFields(item, header) : ''
      out.line(`${printableKey(key)} ${fields}${printable(item.value)}`)
    }
    if (await isFile(disk, named)) {
      await readKeystore(disk, named, onItem)
      return
    }
    const { path, groupDirectory } = await findData(disk, named)
    if (
      groupDirectory === null ||
      (await readKeystore(disk, `${groupDirectory}/${KEYSTORE}`, onItem)) === null
    ) {
      throw new Error(
        `${path} holds no keystore file; one is written when a server stops in order, and now and then: see store log for the writes`,
      )
    }
    if ((await disk.list(groupDirectory)).includes(SNAPSHOT)) {
      const what = 'it may be newer, and a start uses the newer one'
      const where = printableMessage(`${groupDirectory}/${SNAPSHOT}`)
      process.stderr.write(`store keystore: ${where} is there too: ${what}\n`)
    }
  })
}

/**
 * The fields of `--full`. Marks, which few items have, are appended to the CAS unique, so that
 * every value comes after the same number of words.
 */
function itemFields(
  { flags, expiresAtMs, casUnique, marks }: Item,
  header: KeystoreHeader,
): string {
  const stale = marks & STALE ? ',stale' : ''
  const won = marks & WON ? ',won' : ''
  const expiry = expiresAtMs === 0 ? '-' : isoTime(wallTimeOf(header, expiresAtMs))
  return `${flags} ${expiry} ${casUnique}${stale}${won} `
}
