import { parseAuthFile } from '../../bin/auth-file.ts'
import { Users } from '../../src/guards/users.ts'

export const accountsOf = (...lines: string[]) =>
  parseAuthFile(Buffer.from(lines.join('\n')), 'users')

/** The users that a file with these lines has. */
export const usersOf = (...lines: string[]) => new Users(accountsOf(...lines))
