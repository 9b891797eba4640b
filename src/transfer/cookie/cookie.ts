/**
 * Finds the ID of a session cookie in keys, without knowing the program. Pure. Keys are latin1 strings.
 *
 * Most programs put the ID into the cookie, perhaps encoded or beside a signature, and use that ID or its
 * digest in the key. So either a token of the cookie occurs in the key, or a token of the key in the cookie.
 * A cookie is a credential: nothing here may end up in a message.
 */
import { createHash } from 'node:crypto'
import { isReadable, SHORT_ID_LENGTH } from '../../protocol/programs/key-shapes.ts'

/** An ID can contain these separators, but they can also separate it from a name or a signature. */
const TOKENS = [/[\w,+-]+/g, /[A-Za-z0-9]+/g]
const DIGESTS = ['md5', 'sha1', 'sha256']
/** Some programs sign an encoded ID, and encode the result again. */
const DECODINGS_MAX = 2
const HEADER_NAME = /^\s*(set-)?cookie:\s*/i
/** A cookie's name can occur in the keys of all users. The padding of base64 follows no name. */
const COOKIE_NAME = /^[^=]*=(?=[^=])/
const QUOTES = /^["'“‘]+|["'”’]+$/g

/** The part of a key that is the ID, as `[start, end)`. */
export type IdRange = readonly [start: number, end: number]

export class Cookie {
  /** The IDs that the cookie may have, and their digests; the longest first. */
  readonly #ids: readonly string[]
  /** The same, on separate lines. */
  readonly #text: string

  /** @param typed A value, `NAME=VALUE`, or whole headers. */
  constructor(typed: string) {
    const values = typed
      .split(/[;\r\n]/)
      .map((pair) => unquoted(unquoted(pair).replace(HEADER_NAME, '').replace(COOKIE_NAME, '')))
    const texts = values.flatMap((value) => decodingsOf(value, DECODINGS_MAX))
    const ids = new Set(texts.flatMap((text) => [text, ...tokensOf(text)]).filter(mayBeId))
    const digests = [...ids].flatMap((id) =>
      DIGESTS.map((name) => createHash(name).update(id).digest('hex')),
    )
    this.#ids = [...ids, ...digests].sort((a, b) => b.length - a.length)
    this.#text = this.#ids.join('\n')
  }

  get hasId(): boolean {
    return this.#ids.length > 0
  }

  /** @returns null unless the key has an ID of this cookie. The range covers all such IDs. */
  locateIn(key: string): IdRange | null {
    const tokens = tokensOf(key)
    if (tokens.length === 0) return null
    const found = [
      ...this.#ids.filter((id) => key.includes(id)),
      ...tokens.filter((token) => this.#text.includes(token)),
    ]
    if (found.length === 0) return null
    const start = Math.min(...found.map((id) => key.indexOf(id)))
    return [start, Math.max(...found.map((id) => key.lastIndexOf(id) + id.length))]
  }
}

function unquoted(text: string): string {
  return text.trim().replace(QUOTES, '')
}

function mayBeId(text: string): boolean {
  return text.length >= SHORT_ID_LENGTH && /^[!-~]+$/.test(text) && !isReadable(text)
}

function tokensOf(text: string): string[] {
  return TOKENS.flatMap((pattern) => text.match(pattern) ?? []).filter(mayBeId)
}

/** The text, and whatever it may encode. Decoding an ID by mistake gives bytes that have no token. */
function decodingsOf(text: string, depth: number): string[] {
  if (depth === 0) return [text]
  const unescaped = text.replace(/%([0-9A-Fa-f]{2})/g, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  )
  const decoded = (unescaped.match(/[\w+/-]{20,}/g) ?? []).map((token) =>
    Buffer.from(token, 'base64').toString('latin1'),
  )
  const inner = unescaped === text ? decoded : [unescaped, ...decoded]
  return [text, ...inner.flatMap((each) => decodingsOf(each, depth - 1))]
}
