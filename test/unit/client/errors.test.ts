/** Error codes, the server replies that map to them, and their table in the docs. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { afterRefusal } from '../../../src/client/cluster/retry.ts'
import { ERROR_CODES, type ErrorCode, StoreError } from '../../../src/client/errors.ts'
import { failureOf, storeErrorOf } from '../../../src/client/failures.ts'
import { getRequest, type LibraryRequest, storeRequest } from '../../../src/client/requests.ts'
import { type ErrorReply, errorReplyOf } from '../../../src/protocol/memcached/error-replies.ts'
import { ROOT } from '../../support/root.ts'

const DOCS = join(ROOT, 'docs', 'reference', 'library.md')

test('docs/reference/library.md lists exactly these codes, in order, with their definiteness', () => {
  const [section = ''] = /^## Errors$.*?^## /ms.exec(readFileSync(DOCS, 'utf8')) ?? []
  const rows = [...section.matchAll(/^\| `(\w+)` \|[^|]+\| (\w+)[^|]*\|/gm)]
  const documented = rows.map(([, code, definite]) => [code, definite === 'yes'])
  expect(documented).toEqual(Object.entries(ERROR_CODES))
})

test('an error is definite according to its code, unless overridden', () => {
  for (const [code, definite] of Object.entries(ERROR_CODES)) {
    expect(new StoreError(code as ErrorCode, 'x').definite).toBe(definite)
  }
  expect(new StoreError('timeout', 'x', true).definite).toBe(true)
})

/** The failure that a line means, and whether a request without a sequence number is retried. */
function refusalOf(line: string, request: LibraryRequest, server: string) {
  const reply = errorReplyOf(line) as ErrorReply
  const isWrite = !request.isRead
  const attempts = { inDoubtCount: isWrite ? 1 : 0, outstandingCount: 0, sentMs: 0, refusalMs: 0 }
  const decision = afterRefusal({ ...attempts, isWrite, number: null }, reply, 0)
  return { ...failureOf(reply, request, server), isTransient: decision !== 'fail' }
}

describe('the meaning of a server reply', () => {
  const write = storeRequest('set', 'k', 'v', {}, () => 0)
  const read = getRequest('get', 'k', false)
  test.each<[string, ErrorCode, boolean, boolean]>([
    ['SERVER_ERROR not stored: no leader', 'notStored', true, true],
    ['SERVER_ERROR outcome unknown: the leader was lost', 'unknown', false, false],
    ['SERVER_ERROR outcome unknown: not all keys were touched', 'unknown', false, false],
    ['SERVER_ERROR out of memory storing object', 'noRoom', true, false],
    ['SERVER_ERROR out of disk space', 'noRoom', true, false],
    ['SERVER_ERROR object too large for cache', 'tooLarge', true, false],
    ['CLIENT_ERROR cannot increment or decrement non-numeric value', 'notNumber', true, false],
    ['CLIENT_ERROR bad command line format', 'invalid', true, false],
    ['CLIENT_ERROR unauthenticated', 'login', true, false],
    ['SERVER_ERROR some day', 'protocol', false, false],
    ['ERROR', 'protocol', false, false],
  ])('to a write: %s', (line, code, definite, isTransient) => {
    const refusal = refusalOf(line, write, 'host:1')
    expect(refusal.isTransient).toBe(isTransient)
    const error = storeErrorOf(write, refusal)
    expect(error).toMatchObject({ code, definite })
    expect(error.message).toMatch(/^set k: [^\r\n]*server host:1[^\r\n]*$/)
  })

  test.each<[string, ErrorCode, boolean]>([
    ['SERVER_ERROR no leader confirmed the read within 2000 ms', 'notRead', true],
    ['SERVER_ERROR stopping', 'notRead', true],
    ['SERVER_ERROR out of memory writing get response', 'tooLarge', false],
    ['CLIENT_ERROR line too long', 'invalid', false],
    ['ERROR', 'protocol', false],
  ])('to a read: %s', (line, code, isTransient) => {
    const refusal = refusalOf(line, read, 'host:1')
    expect(refusal.isTransient).toBe(isTransient)
    expect(storeErrorOf(read, refusal)).toMatchObject({ code, definite: true })
  })
})
