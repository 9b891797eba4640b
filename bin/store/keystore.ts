/** `raftcached keystore`: prints a snapshot or a backup, one line for each item. */
import type { Command } from 'commander'
import { readOnlyDisk } from '../../src/io/read-only-disk.ts'
import { printable, printableKey, printableMessage } from '../../src/protocol/printable.ts'
import { findData, isFile } from '../../src/server/inspect/data-directory.ts'
import { type KeystoreItem, STALE, WON } from '../../src/server/keystore/item-store.ts'
import {
  type KeystoreHeader,
  readKeystore,
  wallTimeOf,
} from '../../src/server/keystore/keystore-file.ts'
import { KEYSTORE, SNAPSHOT } from '../../src/server/snapshots/restore.ts'
import { ESCAPES, isoTime } from '../lib/inspect.ts'
import { io } from '../lib/io.ts'
import { printing } from '../lib/output.ts'

export function register(program: Command): void {
  program
    .command('keystore <path>')
    .description("print the key and value of each item in a server's snapshot or a backup")
    .option(
      '--full',
      'print key, flags, expiry time or -, CAS unique (with ,stale or ,won if set) and value',
    )
    .addHelpText(
      'after',
      `
Items are printed in file order, which differs between servers: sort them before comparing.
A snapshot (the keystore file) reflects the log up to one entry, which raftcached verify prints.

${ESCAPES}

This command is read-only. It works on a running server's directory, and on a copy.

Examples:
  raftcached keystore ./data/srv-7001 | grep '^user:'
  diff <(raftcached keystore ./data/srv-7001 | sort) <(raftcached keystore ./data/srv-7002 | sort)`,
    )
    .action((path: string, flags: { full?: boolean }) => printKeystore(path, flags.full === true))
}

/**
 * @param named A server's data directory, or a snapshot file such as a backup.
 * @throws Error if the snapshot is missing or corrupt. Lines already printed may then be wrong.
 */
function printKeystore(named: string, isFull: boolean): Promise<void> {
  return printing(async (out) => {
    const disk = readOnlyDisk(io.disk, () => out.maybeFlush())
    const onItem = (key: string, item: KeystoreItem, header: KeystoreHeader) => {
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
        `${path} holds no keystore file; a server writes one periodically: use raftcached log to see the writes`,
      )
    }
    if ((await disk.list(groupDirectory)).includes(SNAPSHOT)) {
      const what = 'it may be newer, and a start uses the newer one'
      const where = printableMessage(`${groupDirectory}/${SNAPSHOT}`)
      process.stderr.write(`raftcached keystore: ${where} is there too: ${what}\n`)
    }
  })
}

/** The fields of `--full`. State bits are appended to the CAS unique, to keep the field count. */
function itemFields(
  { flags, expiresAtMs, casUnique, marks }: KeystoreItem,
  header: KeystoreHeader,
): string {
  const stale = marks & STALE ? ',stale' : ''
  const won = marks & WON ? ',won' : ''
  const expiry = expiresAtMs === 0 ? '-' : isoTime(wallTimeOf(header, expiresAtMs))
  return `${flags} ${expiry} ${casUnique}${stale}${won} `
}
