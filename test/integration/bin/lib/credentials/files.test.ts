/** Error handling for credential and certificate files. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { warningAbout } from '../../../../../bin/lib/credentials/secret-file.ts'
import { watchTls, watchUsers } from '../../../../../bin/lib/credentials/security.ts'
import { watchFiles } from '../../../../../bin/lib/credentials/watched-files.ts'
import { makePair } from '../../../../support/auth/certificates.ts'
import { suiteDirectory } from '../../../../support/directories.ts'
import { eventually } from '../../../../support/eventually.ts'
import { io } from '../../../../support/processes.ts'

const directory = suiteDirectory()
const newLogger = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() })

test('a change that could not be read is tried again, and reported once', async () => {
  const [path, logger] = [join(directory, 'users'), newLogger()]
  const read = vi.fn(async () => 'read')
  await watchFiles(logger, { paths: [path], read, onChange: String })
  read.mockRejectedValueOnce(new Error('EMFILE')).mockRejectedValueOnce(new Error('EMFILE'))
  writeFileSync(path, 'changed')
  await eventually('it is read', () => logger.info.mock.calls.length > 0, 5_000)
  expect(logger.error).toHaveBeenCalledOnce()
})

test('a certificate that is not currently valid causes a warning', async () => {
  const { certPath: tlsCert, keyPath: tlsKey } = makePair(directory, 'own')
  const warningsAfter = async (days: number) => {
    const logger = newLogger()
    const clock = { ...io.clock, wallMs: () => Date.now() + days * 86_400_000 }
    await watchTls({ ...io, clock }, logger, { tlsCert, tlsKey })
    return logger.warn.mock.calls.join()
  }
  expect(await warningsAfter(0)).toBe('')
  for (const days of [-1, 400]) expect(await warningsAfter(days)).toContain('clients refuse it')
})

test('a CA that clients can bypass causes a warning', async () => {
  const { certPath: tlsCert, keyPath: tlsKey } = makePair(directory, 'optional')
  const logger = newLogger()
  await watchTls(io, logger, { tlsCert, tlsKey, tlsCa: tlsCert, tlsOptional: true })
  expect(logger.warn.mock.calls.join()).toContain('without a certificate')
})

test('each cause of failed handshakes is logged once a minute', async () => {
  const { certPath: tlsCert, keyPath: tlsKey } = makePair(directory, 'logged')
  const logger = newLogger()
  let nowMs = 0
  const clock = { ...io.clock, monotonicMs: () => nowMs }
  const { tls } = await watchTls({ ...io, clock }, logger, { tlsCert, tlsKey })
  const from = { host: '127.0.0.1', port: 9 }
  for (; nowMs <= 60_000; nowMs += 1_000) tls?.onHandshakeFailed?.(from, 'one')
  tls?.onHandshakeFailed?.(from, 'two')
  expect(logger.warn.mock.calls.map(([, text]) => text)).toEqual([
    'TLS handshake with 127.0.0.1:9 failed: one',
    'TLS handshake with 127.0.0.1:9 failed (and 59 more since the last report): one',
    'TLS handshake with 127.0.0.1:9 failed: two',
  ])
})

test('a server logs the suspect lines of its users file', async () => {
  const [path, logger] = [join(directory, 'suspect'), newLogger()]
  writeFileSync(path, 'anna:secret \n', { mode: 0o600 })
  await watchUsers(io, logger, path)
  expect(logger.warn.mock.calls.join()).toContain('line 1: the password ends with a blank')
})

test('an inaccessible file is reported by its reader, which names the right flag', () => {
  expect(warningAbout(join(import.meta.filename, 'keys'))).toBeNull()
})
