/** Certificates for tests, made by openssl. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Pair {
  readonly certPath: string
  readonly keyPath: string
  readonly cert: Buffer
  readonly key: Buffer
}

/** @param authority Signs it; without one it signs itself, and may sign others. */
export function makePair(
  directory: string,
  name: string,
  authority?: Pair,
  ip = '127.0.0.1',
): Pair {
  const [certPath, keyPath] = [join(directory, `${name}.pem`), join(directory, `${name}.key`)]
  const args = [
    ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'],
    ...['-subj', `/CN=${name}`, '-addext', `subjectAltName=IP:${ip}`],
    ...(authority ? ['-CA', authority.certPath, '-CAkey', authority.keyPath] : []),
    ...['-out', certPath, '-keyout', keyPath],
  ]
  execFileSync('openssl', args, { stdio: 'pipe' })
  return { certPath, keyPath, cert: readFileSync(certPath), key: readFileSync(keyPath) }
}
