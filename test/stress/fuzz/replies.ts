/** Splits a server's output (latin1) into replies, and checks that they are well formed. */
import { HEADER_BYTES } from '../../../src/protocol/memcached/binary-replies.ts'

export interface Reply {
  /** Without the line terminator. */
  readonly line: string
  /** The data that the line announces. */
  readonly data: string | null
}

const CRLF = '\r\n'

/** @returns the complete replies and the remaining text. */
export function cutReplies(text: string): { readonly replies: Reply[]; readonly rest: string } {
  const replies: Reply[] = []
  let start = 0
  for (;;) {
    const lineEnd = text.indexOf(CRLF, start)
    if (lineEnd === -1) break
    const line = text.slice(start, lineEnd)
    const dataStart = lineEnd + CRLF.length
    const bytes = announcedBytes(line)
    if (bytes === null) {
      replies.push({ line, data: null })
      start = dataStart
      continue
    }
    const dataEnd = dataStart + bytes
    if (text.length < dataEnd + CRLF.length || !text.startsWith(CRLF, dataEnd)) break
    replies.push({ line, data: text.slice(dataStart, dataEnd) })
    start = dataEnd + CRLF.length
  }
  return { replies, rest: text.slice(start) }
}

function announcedBytes(line: string): number | null {
  const [, bytes] =
    /^VALUE [^ ]+ \d+ (\d+)(?: \d+)?$/s.exec(line) ?? /^VA (\d+)(?: |$)/.exec(line) ?? []
  return bytes === undefined ? null : Number(bytes)
}

/** Meta reply flags: one letter each, some followed by a token. */
const META_FLAG = '(?: (?:k[^ ]+|O[^ ]*|c\\d+|f\\d+|h[01]|l\\d+|s\\d+|t(?:-1|\\d+)|[bWXZ]))*'

const LINES: readonly RegExp[] = [
  /^(?:STORED|NOT_STORED|EXISTS|NOT_FOUND|DELETED|TOUCHED|OK|RESET|END|ERROR|MN)$/,
  /^(?:CLIENT_ERROR|SERVER_ERROR:?|ERROR) [\x20-\x7e]+$/,
  /^(?:BUSY|BADCLASS|NOSPARE|SAME|NOTSTARTED|MEMLIMIT_[A-Z_]+) [\x20-\x7e]+$/,
  /^VALUE [^ ]{1,250} \d{1,10} \d{1,7}(?: \d{1,20})?$/s,
  /^VERSION \d+\.\d+\.\d+$/,
  /^\d{1,20}$/,
  new RegExp(`^(?:HD|EN|NF|NS|EX|VA \\d{1,7})${META_FLAG}$`, 's'),
  /^ME [^ ]+(?: b)?(?: [a-z]+=[^ ]+)+$/s,
  /^STAT [^ ]+ [\x20-\x7e]*$/,
  /^PREFIX [^ ]+ get \d+ hit \d+ set \d+ del \d+$/s,
]

/** @returns what is malformed in a connection's output, or null. */
export function findMalformed(text: string): string | null {
  const { replies, rest } = cutReplies(text)
  let open = ''
  for (const { line } of replies) {
    if (!LINES.some((known) => known.test(line))) return `no reply of memcached's: ${line}`
    const [word = ''] = line.split(' ', 1)
    const isListed = word === 'VALUE' || word === 'STAT' || word === 'PREFIX'
    // A list has lines of one kind, and ends with END or an error.
    if (open !== '' && word !== open && !/^(?:END|CLIENT_ERROR|SERVER_ERROR)$/.test(word)) {
      return `${line} in a list of ${open}`
    }
    open = isListed ? word : ''
  }
  if (open !== '') return `a list of ${open} without its END`
  return rest === '' ? null : `an unfinished reply: ${rest.slice(0, 200)}`
}

/** The same for the binary protocol: complete packets whose body covers the extras and key. */
export function findMalformedPacket(text: string): string | null {
  let rest = Buffer.from(text, 'latin1')
  while (rest.length > 0) {
    const start = rest.toString('hex', 0, HEADER_BYTES)
    if (rest[0] !== 0x81) return `no packet of memcached's: ${start}`
    if (rest.length < HEADER_BYTES) return `an unfinished packet: ${start}`
    const bodyBytes = rest.readUInt32BE(8)
    if (rest.readUInt16BE(2) + rest.readUInt8(4) > bodyBytes) return `too short a body: ${start}`
    if (rest.length < HEADER_BYTES + bodyBytes) return `an unfinished packet: ${start}`
    rest = rest.subarray(HEADER_BYTES + bodyBytes)
  }
  return null
}
