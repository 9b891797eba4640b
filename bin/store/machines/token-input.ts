/** Reads the token of `raftcached join` from standard input. */
import type { Readable } from 'node:stream'
import { isBlankOrComment, linesOf } from '../../../src/options/text-file.ts'
import type { Token } from '../../../src/protocol/cluster/token.ts'
import {
  isToken,
  looksLikeToken,
  parseToken,
  withTokensUnwrapped,
} from '../../../src/protocol/cluster/token.ts'
import { askSecret, readSecretBytes } from '../../lib/hidden-input.ts'

export async function readTokenInput(
  input: Readable & { readonly isTTY?: boolean },
  warn: (warning: string) => void,
): Promise<Token> {
  if (input.isTTY)
    return parseToken(
      (await askSecret('Paste the token that raftcached invite has printed: ')) ?? '',
    )
  const bytes = await readSecretBytes(input, (read) => textsIn(read).some(isToken))
  const texts = textsIn(bytes)
  const token = parseToken(texts.find(isToken) ?? texts.find(looksLikeToken) ?? '')
  if (texts.length > 1) {
    const what = texts.filter(looksLikeToken).length > 1 ? 'a second token' : 'other lines'
    warn(`standard input has ${what}, but only the first token is used: check the input`)
  }
  return token
}

/** Only the token must be valid text, and a pipe may have paused within a character. */
function textsIn(bytes: Buffer): string[] {
  const lines = linesOf(bytes, 'standard input', { marksInvalid: true })
  return withTokensUnwrapped(lines).filter((line) => !isBlankOrComment(line))
}
