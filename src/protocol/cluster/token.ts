/** The token with which a machine joins a cluster that has no load balancer. It is a secret. Pure. */
import { crc32 } from 'node:zlib'
import { hasShape, isName, isPort, isText, listOf, type Shaped, shaped } from './shape.ts'
import { MEMBERS_MAX } from './status.ts'

const PREFIX = 'raftcached'
const VERSION = 1
const FORM = /^raftcached(\d+)_([\w-]+)_([\da-f]{8})$/
/** What a terminal, a chat or a word processor adds: blanks, quotation marks and invisible characters. */
const PADDING = /[\s"'`“”„‘’\p{Cf}]/gu

const TOKEN = {
  /** The cluster's ID, without a recovery suffix. */
  cluster: isName,
  key: isText,
  /** The members' peer addresses, when the token was made. */
  members: listOf(shaped({ id: isName, sip: isName, sport: isPort }), MEMBERS_MAX, 1),
}
export type Token = Shaped<typeof TOKEN>

export function encodeToken({ cluster, key, members }: Token): string {
  const words = [cluster, key, ...members.map(({ id, sip, sport }) => `${id},${sip},${sport}`)]
  const body = Buffer.from(words.join(' ')).toString('base64url')
  return `${PREFIX}${VERSION}_${body}_${checksumOf(body)}`
}

export function looksLikeToken(text: string): boolean {
  return /^raftcached\d+_/.test(text.replace(PADDING, ''))
}

/**
 * @param text It may have been quoted, or wrapped by a terminal.
 * @throws Error whose message contains no part of the token.
 */
export function parseToken(text: string): Token {
  const [, version, body = '', checksum] = FORM.exec(text.replace(PADDING, '')) ?? []
  if (Number(version) > VERSION) {
    throw new Error('the token is from a later version: upgrade raftcached on this machine')
  }
  const [cluster, key, ...addresses] = Buffer.from(body, 'base64url').toString().split(' ')
  const members = addresses.map((word) => {
    const [id, sip, port] = word.split(',')
    return { id, sip, sport: Number(port) }
  })
  const token = { cluster, key, members }
  if (checksum === checksumOf(body) && hasShape(token, TOKEN)) return token
  throw new Error(
    'the token is incomplete or mistyped: copy the whole line that raftcached invite prints',
  )
}

export function peerAddressOf({ sip, sport }: { readonly sip: string; readonly sport: number }): {
  host: string
  port: number
} {
  return { host: sip, port: sport }
}

function checksumOf(body: string): string {
  return crc32(body).toString(16).padStart(8, '0')
}

/** Joins each token that a terminal has wrapped, whose other lines would pass for keys. Those become blank. */
export function withTokensUnwrapped(wrapped: readonly string[]): string[] {
  const lines = [...wrapped]
  let start = -1
  for (const [at, line] of wrapped.entries()) {
    if (looksLikeToken(line)) start = at
    const joined = start < 0 ? null : wrapped.slice(start, at + 1).join('')
    if (joined === null || !isToken(joined)) continue
    lines.fill('', start, at + 1)
    lines[start] = joined
    start = -1
  }
  return lines
}

export function isToken(text: string): boolean {
  try {
    parseToken(text)
    return true
  } catch {
    return false
  }
}
