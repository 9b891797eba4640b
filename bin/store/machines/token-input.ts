/** Reads the token of `raftcached join` from standard input. */

import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { isBlankOrComment } from '../../../src/options/text-file.ts'
import type { Token } from '../../../src/protocol/cluster/token.ts'
import {
  isToken,
  looksLikeToken,
  parseToken,
  withTokensUnwrapped,
} from '../../../src/protocol/cluster/token.ts'
import { askSecret } from '../../lib/hidden-input.ts'

const INPUT_LENGTH_MAX = 64 * 1024
/** How long a pipe that stays open is read after its token. */
const LINGER_MS = 100

export async function readTokenInput(
  input: Readable & { readonly isTTY?: boolean },
  warn: (warning: string) => void,
): Promise<Token> {
  if (input.isTTY)
    return parseToken(
      (await askSecret('Paste the token that raftcached invite has printed: ')) ?? '',
    )
  const reader = createInterface({ input })
  const lines: string[] = []
  let length = 0
  for await (const line of reader) {
    // A token is ASCII, so UTF-16 adds only zero bytes and a byte order mark, which is invalid UTF-8.
    lines.push(line.replaceAll('\0', '').replaceAll('\ufffd', ''))
    length += line.length + 1
    if (length > INPUT_LENGTH_MAX) break
    if (withTokensUnwrapped(lines).some(isToken))
      setTimeout(() => reader.close(), LINGER_MS).unref()
  }
  reader.close()
  const texts = withTokensUnwrapped(lines).filter((line) => !isBlankOrComment(line))
  const token = parseToken(texts.find(isToken) ?? texts.find(looksLikeToken) ?? '')
  if (texts.length > 1) {
    const what = texts.filter(looksLikeToken).length > 1 ? 'a second token' : 'other lines'
    warn(`standard input has ${what}, but only the first token is used: check the input`)
  }
  return token
}
