/**
 * The lines of a cluster key file, as `raftcached keygen` writes it: one key per line, and `#` comments.
 * The file of `--cluster` also has a token, whose key counts only if there is no other key. Pure.
 */
import { isBlankOrComment, linesOf } from '../options/text-file.ts'
import type { Token } from '../protocol/cluster/token.ts'
import {
  encodeToken,
  isToken,
  looksLikeToken,
  parseToken,
  withTokensUnwrapped,
} from '../protocol/cluster/token.ts'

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

/** A line of YAML, JSON or a shell that has a value in quotation marks. */
const QUOTED = /^(.*[=:]\s*)?\\?["'`“”„‘’«»].*["'`“”‘’«»][,;]?$/

/** A key of `raftcached keygen` within other text, as in `KEY=…` or `…,`. */
const EMBEDDED = /(?<![a-z\d])[\da-f]{64}(?![a-z\d])/i

const KEYS_MAX = 16

export type Warn = (warning: string) => void

export function parseKeyFile(bytes: Buffer, path: string, warn: Warn = () => {}): string[] {
  const lines = withTokensUnwrapped(linesOf(bytes, path)).map((line) => line.trim())
  const tokenAt = lines.findIndex(looksLikeToken)
  const keys: string[] = []
  for (const [at, line] of lines.entries()) {
    if (isBlankOrComment(line) || at === tokenAt) continue
    const [where, why] = [`${path}: line ${at + 1}`, whyInvalid(line)]
    if (looksLikeToken(line))
      warn(`${where} has a second token, which is ignored: remove the outdated token`)
    else if (why === null) {
      // Running clusters use such a line as it is, so removing the extra text would change their key.
      const extra = extraTextIn(line)
      if (extra)
        warn(
          `${where} has ${extra}, and the whole line is the key: unless all servers have this same line, leave only the key there`,
        )
      keys.push(line)
    } else if (tokenAt >= 0 && !mayBeDamagedKey(line))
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
  if (!KEY.test(text)) {
    const [rule, extra] = [
      'a key has 32 to 1024 random ASCII characters and no blank',
      extraTextIn(text),
    ]
    return extra ? `it has ${extra}, and ${rule}` : rule
  }
  return new Set(text).size < DISTINCT_MIN
    ? 'it repeats a few characters, so it is not random'
    : null
}

/** What seems to have been copied along with a key. */
function extraTextIn(line: string): string | null {
  if (QUOTED.test(line)) return 'quotation marks'
  return line.length > 2 * KEY_BYTES && EMBEDDED.test(line) ? 'other text beside a key' : null
}

export function parseTokenFile(bytes: Buffer, path: string): Token {
  try {
    return parseToken(withTokensUnwrapped(linesOf(bytes, path)).find(looksLikeToken) ?? '')
  } catch (error) {
    throw new Error(`${path}: ${(error as Error).message}`)
  }
}

/** The token, with the key that the members send with now. */
export function currentTokenIn(bytes: Buffer, path: string, warn?: Warn): Token {
  return { ...parseTokenFile(bytes, path), key: parseKeyFile(bytes, path, warn)[0] as string }
}

/** Keeps the lines that are no token. */
export function linesWithToken(lines: readonly string[], token: Token): string[] {
  return [encodeToken(token), ...withTokensUnwrapped(lines).filter((line) => !looksLikeToken(line))]
}

/** The token's key gets a line too, because it would no longer count. */
export function linesWithKey(lines: readonly string[], key: string): string[] {
  const texts = withTokensUnwrapped(lines).map((line) => line.trim())
  const token = texts.find(looksLikeToken)
  const hasKey = texts.some(
    (text) => !isBlankOrComment(text) && !looksLikeToken(text) && whyInvalid(text) === null,
  )
  return token && !hasKey ? [...lines, parseToken(token).key, key] : [...lines, key]
}
