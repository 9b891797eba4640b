/**
 * Finds the ID of a session cookie in keys, without knowing the program. Pure. Keys are latin1 strings.
 *
 * Most programs put the ID into the cookie, perhaps encoded or beside a signature, and use that ID or its
 * digest in the key. So either a token of the cookie occurs in the key, or a token of the key in the cookie.
 * A cookie is a credential: only its name may end up in a message.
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
const ATTRIBUTE = /^(domain|path|expires|max-age|samesite)=/i
const PROBE_LENGTH = SHORT_ID_LENGTH / 2
const QUOTES = /^["'“‘]+|["'”’]+$/g

export interface IdMatch {
  /** The part of the key that has the cookie's IDs is `[start, end)`. */
  readonly start: number
  readonly end: number
  readonly cookie: NamedIds
}

export interface NamedIds {
  /** Empty if the cookie has no name that is safe to show. */
  readonly name: string
  /** The IDs that the cookie may have, and their digests. */
  readonly ids: readonly string[]
}

export class Cookie {
  /** The cookies of a header that may have an ID. */
  readonly #cookies: readonly NamedIds[]
  /** All parts of the IDs with `PROBE_LENGTH` characters. */
  readonly #probes = new Set<string>()

  /** @param typed A value, `NAME=VALUE`, or whole headers. */
  constructor(typed: string) {
    const pairs = typed.split(/[;\r\n]/).map((pair) => unquoted(pair).replace(HEADER_NAME, ''))
    this.#cookies = pairs
      .filter((pair) => !ATTRIBUTE.test(pair))
      .map(parsePair)
      .filter(({ ids }) => ids.length > 0)
    for (const id of this.#cookies.flatMap(({ ids }) => ids)) {
      for (let at = 0; at + PROBE_LENGTH <= id.length; at++)
        this.#probes.add(id.slice(at, at + PROBE_LENGTH))
    }
  }

  /** How many cookies have something like an ID. */
  get count(): number {
    return this.#cookies.length
  }

  /** @returns null unless the key has an ID of these cookies. The range covers all such IDs. */
  locateIn(key: string): IdMatch | null {
    if (!this.#mayBeIn(key)) return null
    const tokens = tokensOf(key)
    const found = this.#cookies.flatMap((cookie) =>
      [
        ...cookie.ids.filter((id) => key.includes(id)),
        ...tokens.filter((token) => cookie.ids.some((id) => id.includes(token))),
      ].map((id) => ({ start: key.indexOf(id), end: key.lastIndexOf(id) + id.length, cookie })),
    )
    const [first] = found.sort((a, b) => a.start - b.start)
    return first ? { ...first, end: Math.max(...found.map(({ end }) => end)) } : null
  }

  /** Rejects most keys by a few lookups. Wherever an ID is, it covers one of these parts of the key. */
  #mayBeIn(key: string): boolean {
    for (let at = 0; at + PROBE_LENGTH <= key.length; at += PROBE_LENGTH) {
      if (this.#probes.has(key.slice(at, at + PROBE_LENGTH))) return true
    }
    return false
  }
}

function parsePair(pair: string): NamedIds {
  const name = COOKIE_NAME.exec(pair)?.[0] ?? ''
  const texts = decodingsOf(unquoted(pair.slice(name.length)), DECODINGS_MAX)
  const ids = [...new Set(texts.flatMap((text) => [text, ...tokensOf(text)]).filter(mayBeId))]
  const digests = ids.flatMap((id) =>
    DIGESTS.map((digest) => createHash(digest).update(id).digest('hex')),
  )
  const isSafe = /^[\w.-]+=$/.test(name) && tokensOf(name).length === 0
  return { name: isSafe ? name.slice(0, -1) : '', ids: [...ids, ...digests] }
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
