/** The rules of RFC 9110 and RFC 9112 for a request's head that Node's parser does not apply. */
import type { HttpRequest } from '../io/http.ts'
import type { Headers } from './call.ts'
import type { HttpFailure } from './failures.ts'

/** Node silently drops header fields beyond this count, and one of them may be a precondition. */
const FIELDS_MAX = 1_000
const HOST = /^(\[[\w.:%~-]+\]|[\w.~!$&'()*+,;=%-]*)(:\d*)?$/
const ABSOLUTE_TARGET = /^https?:\/\/([^/?#]*)\/?(.*)$/is

export interface HeadRefusal {
  readonly failure: HttpFailure
  readonly why: string
  readonly headers?: Headers
  /** Whether the connection must be closed, because the next request may not be where it seems. */
  readonly isLast?: boolean
}

/**
 * Checks the head of a request. A target in absolute form is rewritten to origin form, and its
 * authority replaces `Host` (RFC 9112, 3.2.2).
 * @returns null if the request may be served.
 */
export function checkHead(request: HttpRequest): HeadRefusal | null {
  const { headers, rawHeaders, httpVersion, method, url = '/' } = request
  if (rawHeaders.length >= 2 * FIELDS_MAX) {
    const why = `the request has ${FIELDS_MAX} or more header fields: send fewer`
    return { failure: 'longHead', why, isLast: true }
  }
  const transferCoding = headers['transfer-encoding']
  if (transferCoding !== undefined && httpVersion !== '1.1') {
    const why = 'Transfer-Encoding requires HTTP/1.1: send Content-Length instead'
    return { failure: 'invalid', why, isLast: true }
  }
  if (transferCoding !== undefined && !/^[ \t,]*chunked$/i.test(transferCoding)) {
    const why = 'chunked is the only supported Transfer-Encoding: send the body without others'
    const isFramed = /,[ \t]*chunked$/i.test(transferCoding)
    return { failure: isFramed ? 'transferCoding' : 'invalid', why, isLast: true }
  }
  const hostCount = countHosts(rawHeaders)
  if (hostCount > 1 || (hostCount === 0 && httpVersion === '1.1')) {
    return { failure: 'invalid', why: 'a request needs exactly one Host header', isLast: true }
  }
  const [, authority, rest] = ABSOLUTE_TARGET.exec(url) ?? []
  if (!HOST.test(headers.host ?? '') || !HOST.test(authority ?? '')) {
    return { failure: 'invalid', why: 'the host must be a name or address, with an optional port' }
  }
  if (authority !== undefined) {
    headers.host = authority
    request.url = `/${rest}`
  }
  if (method === 'PUT' && headers['content-range'] !== undefined) {
    return { failure: 'invalid', why: 'Content-Range is not supported: send the whole value' }
  }
  return null
}

/** Node keeps only the first `Host` in `headers`. */
function countHosts(rawHeaders: readonly string[]): number {
  let count = 0
  for (let at = 0; at < rawHeaders.length; at += 2) {
    if (rawHeaders[at]?.length === 4 && rawHeaders[at]?.toLowerCase() === 'host') count++
  }
  return count
}
