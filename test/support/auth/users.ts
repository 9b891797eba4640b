import { randomBytes, scryptSync } from 'node:crypto'
import { parseAuthFile } from '../../../bin/lib/credentials/auth-file.ts'
import { Users } from '../../../src/auth/users.ts'

export const accountsOf = (...lines: string[]) =>
  parseAuthFile(Buffer.from(lines.join('\n')), 'users')

export const usersOf = (...lines: string[]) => new Users(accountsOf(...lines))

/** A low-cost scrypt hash, computed independently of the code under test. */
export function cheapHash(password: string): string {
  const salt = randomBytes(12)
  const hash = scryptSync(password, salt, 32, { N: 1024 }).toString('base64').replace('=', '')
  return `$scrypt$ln=10,r=8,p=1$${salt.toString('base64')}$${hash}`
}
