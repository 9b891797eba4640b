/**
 * The cluster key file, as `raftcached keygen` writes it: one key per line, and `#` comments.
 * The file of `--cluster` also has a token, whose key counts only if there is no other key.
 */
import { explain } from '../../../src/admin/explain.ts'
import { keyOf } from '../../../src/auth/cluster-keys.ts'
import type { Disk, Io } from '../../../src/io/io.ts'
import { isBlankOrComment, linesOf } from '../../../src/options/text-file.ts'
import {
  encodeToken,
  isToken,
  looksLikeToken,
  parseToken,
  type Token,
  withTokensUnwrapped,
} from '../../../src/protocol/cluster/token.ts'
import { changeSecretFile, readSecretFile } from './secret-file.ts'

export const KEY_BYTES = 32
/** Keys must be long, because one recorded datagram allows an offline brute-force attack. */
const KEY = /^[!-~]{32,1024}$/
/** Fewer than one in a million random keys of 32 hexadecimal digits has fewer distinct characters. */
const DISTINCT_MIN = 6
/** Punctuation only, or a title such as `====new-keys====`. */
const SEPARATOR = /^[^a-z\d]+$|^([^a-z\d])\1{3}|([^a-z\d])\2{3}$/i
/** What a template leaves behind: `<name>`, `${NAME}`, `$(name)`, `{{name}}`, `%NAME%` or `$NAME`. */
const PLACEHOLDER = /^(<|\$[{(]|\{\{|%)[\w.:/-]+(>|\}+|\)|%)$|^\$[A-Z_]+$/
/** Part of a random key, as opposed to a word. */
const KEY_FRAGMENT = /(?=[a-z+]*\d)[a-z\d+]{16}/i
const KEYS_MAX = 16

type Warn = (warning: string) => void

/** @throws Error with a one-line message that never contains a key. */
export async function readKeyFile(disk: Disk, path: string, warn?: Warn): Promise<string[]> {
  return parseKeyFile(await readSecretFile(disk, path, '--cluster-key'), path, warn)
}

export function parseKeyFile(bytes: Buffer, path: string, warn: Warn = () => {}): string[] {
  const lines = withTokensUnwrapped(linesOf(bytes, path)).map((line) => line.trim())
  const tokenAt = lines.findIndex(looksLikeToken)
  const keys: string[] = []
  for (const [at, line] of lines.entries()) {
    if (isBlankOrComment(line) || at === tokenAt) continue
    const [where, why] = [`${path}: line ${at + 1}`, whyInvalid(line)]
    if (looksLikeToken(line))
      warn(`${where} has a second token, which is ignored: remove the outdated token`)
    else if (why === null) keys.push(line)
    else if (tokenAt >= 0 && !mayBeDamagedKey(line))
      warn(`${where} is neither a token nor a key, and is ignored: remove the line`)
    else throw new Error(`${where} is not a key: ${why}; create one with raftcached keygen`)
  }
  if (keys.length === 0 && tokenAt >= 0) return [parseTokenFile(bytes, path).key]
  const token = lines[tokenAt] ?? ''
  if (isToken(token) && !keys.includes(parseToken(token).key)) {
    warn(
      `${path}: line ${lines.indexOf(keys[0] as string) + 1} replaces the token's key: remove the line if it is no key; after a key rotation, renew the token with raftcached invite`,
    )
  }
  if (keys.length === 0) throw new Error(`${path} has no key: raftcached keygen adds one`)
  if (keys.length <= KEYS_MAX) return keys
  throw new Error(`${path} has more than ${KEYS_MAX} keys: remove those that are no longer used`)
}

/** If such a line were ignored, the token's key would apply again, which a rotation may have retired. */
function mayBeDamagedKey(line: string): boolean {
  const words = line.split(/\s+/).filter((word) => !isToken(word))
  return words.some((word) => KEY_FRAGMENT.test(word)) || PLACEHOLDER.test(line)
}

function whyInvalid(text: string): string | null {
  if (SEPARATOR.test(text)) return 'it looks like a separator, which needs a # before it'
  if (PLACEHOLDER.test(text)) return 'it looks like a placeholder that was not replaced'
  if (!KEY.test(text)) return 'a key has 32 to 1024 random ASCII characters and no blank'
  return new Set(text).size < DISTINCT_MIN
    ? 'it repeats a few characters, so it is not random'
    : null
}

/** Appends a new key to a file, creating the file if necessary. @returns the message to print. */
export async function addKey({ disk, random }: Io, path: string): Promise<string> {
  const key = random.hex(KEY_BYTES)
  const { id } = keyOf(key)
  const { length } = await changeSecretFile(disk, path, parseKeyFile, (lines) => {
    const texts = withTokensUnwrapped(lines).map((line) => line.trim())
    const token = texts.find(looksLikeToken)
    const hasKey = texts.some(
      (text) => !isBlankOrComment(text) && !looksLikeToken(text) && whyInvalid(text) === null,
    )
    return token && !hasKey ? [...lines, parseToken(token).key, key] : [...lines, key]
  })
  return length === 1
    ? `key ${id} is in ${path}: give that file to all servers and load balancers, as --cluster-key`
    : `key ${id} is the last line of ${path}: once raftcached status says that all accept it, make it the first`
}

function parseTokenFile(bytes: Buffer, path: string): Token {
  try {
    return parseToken(withTokensUnwrapped(linesOf(bytes, path)).find(looksLikeToken) ?? '')
  } catch (error) {
    throw new Error(`${path}: ${explain(error)}`)
  }
}

/** @returns the token, with the key that the members send with now. */
export async function readTokenFile(disk: Disk, path: string, warn?: Warn): Promise<Token> {
  // Any other error would quote the path, and so put the token in a log.
  if (looksLikeToken(path) && path.length > 2 * KEY_BYTES)
    throw new Error('--cluster takes a path, not the token itself: save the token in a file')
  const bytes = await readSecretFile(disk, path, '--cluster')
  return { ...parseTokenFile(bytes, path), key: parseKeyFile(bytes, path, warn)[0] as string }
}

/** Keeps the file's other lines. */
export async function writeTokenFile(disk: Disk, path: string, token: Token): Promise<void> {
  await changeSecretFile(disk, path, parseTokenFile, (lines) => [
    encodeToken(token),
    ...withTokensUnwrapped(lines).filter((line) => !looksLikeToken(line)),
  ])
}
