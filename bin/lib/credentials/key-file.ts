/** Reads and changes the files of `--cluster-key` and `--cluster`. */
import { keyOf } from '../../../src/auth/cluster-keys.ts'
import type { Warn } from '../../../src/auth/key-lines.ts'
import {
  currentTokenIn,
  KEY_BYTES,
  linesWithKey,
  linesWithToken,
  parseKeyFile,
  parseTokenFile,
} from '../../../src/auth/key-lines.ts'
import type { Disk, Io } from '../../../src/io/io.ts'
import { looksLikeToken, type Token } from '../../../src/protocol/cluster/token.ts'
import { changeSecretFile, readSecretFile } from './secret-file.ts'

/** @throws Error with a one-line message that never contains a key. */
export async function readKeyFile(disk: Disk, path: string, warn?: Warn): Promise<string[]> {
  return parseKeyFile(await readSecretFile(disk, path, '--cluster-key'), path, warn)
}

/** Appends a new key to a file, creating the file if necessary. @returns the message to print. */
export async function addKey({ disk, random }: Io, path: string): Promise<string> {
  const key = random.hex(KEY_BYTES)
  const { id } = keyOf(key)
  const { length } = await changeSecretFile(disk, path, parseKeyFile, (lines) =>
    linesWithKey(lines, key),
  )
  return length === 1
    ? `key ${id} is in ${path}: give that file to all servers and load balancers, as --cluster-key`
    : `key ${id} is the last line of ${path}: once raftcached status --verbose says that all accept it, make it the first`
}

/** @returns the token, with the key that the members send with now. */
export async function readTokenFile(disk: Disk, path: string, warn?: Warn): Promise<Token> {
  // Any other error would quote the path, and so put the token in a log.
  if (looksLikeToken(path) && path.length > 2 * KEY_BYTES)
    throw new Error('--cluster takes a path, not the token itself: save the token in a file')
  const bytes = await readSecretFile(disk, path, '--cluster')
  return currentTokenIn(bytes, path, warn)
}

/** Keeps the file's other lines. */
export async function writeTokenFile(disk: Disk, path: string, token: Token): Promise<void> {
  await changeSecretFile(disk, path, parseTokenFile, (lines) => linesWithToken(lines, token))
}
