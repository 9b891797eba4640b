/**
 * Reads the file of users who may log in to servers, in UTF-8. In memcached's form it has lines
 * `user:password`, and every user may do everything. The other form has rights:
 *
 *     users 2
 *     anna  admin  *           $scrypt$ln=15,r=8,p=1$...
 *     shop  write  sessions/*  a password
 *
 * A file with any invalid line is refused as a whole. A server that ignored such a line would lock
 * that user out, and a server that found no line at all would let everybody in.
 */

import type { Login } from '../src/client/login.ts'
import { HASH_START, isHash } from '../src/guards/passwords.ts'
import { RIGHTS } from '../src/guards/rights.ts'
import type { Account } from '../src/guards/users.ts'
import type { Disk } from '../src/io/io.ts'
import { bytesOf, textOf } from '../src/protocol/latin1.ts'
import { linesOf, readSecretFile, saysNothing } from './secret-file.ts'

export const HEADER = 'users 2'

/** @throws Error with a message of one line, which never has a password in it. */
export async function readAuthFile(disk: Disk, path: string): Promise<Account[]> {
  return parseAuthFile(await readSecretFile(disk, path, '--auth-file'), path)
}

/** @returns the users as servers compare them: latin1 text, one character for each byte. */
export function parseAuthFile(bytes: Buffer, path: string): Account[] {
  const lines = linesOf(bytes, path)
  const isNew = hasHeader(lines)
  const names = new Set<string>()
  const accounts = lines.flatMap((line, at) => {
    if (isNew && (at === 0 || saysNothing(line))) return []
    const where = `${path}: line ${at + 1}`
    const account = isNew ? parseAccount(line, where) : parseLogin(line, where)
    const { name } = account
    if (names.has(name)) throw new Error(`${where} names user ${textOf(name)} again`)
    names.add(name)
    return account
  })
  if (accounts.length > 0) return accounts
  if (isNew) throw new Error(`${path} has no user: store passwd adds one`)
  throw new Error(`${path} is empty: it needs a line user:password`)
}

export function hasHeader([first = '']: readonly string[]): boolean {
  return first.trim().replace(/\s+/, ' ') === HEADER
}

function parseLogin(line: string, where: string): Account {
  // The password is the rest of the line, and may have spaces and colons.
  const [, name, secret] = /^([^: ]+):(.+)$/.exec(line) ?? []
  if (name === undefined || secret === undefined) {
    throw new Error(
      `${where} is not user:password, with no blank in the user's name; a file with rights begins with a line "${HEADER}"`,
    )
  }
  return {
    name: bytesOf(name),
    right: 'admin',
    prefix: '',
    secret: bytesOf(secret),
    isHashed: false,
  }
}

/** @param where Names the line in errors. */
export function parseAccount(line: string, where: string): Account {
  const [, name, word, keys, secret] = /^([^:\s]+)\s+(\S+)\s+(\S+)\s+(.+)$/.exec(line.trim()) ?? []
  if (name === undefined || keys === undefined || secret === undefined) {
    throw new Error(`${where} is not: a user without a colon, a right, keys and a password`)
  }
  const right = RIGHTS.find((each) => each === word)
  if (!right) throw new Error(`${where}: the right is one of ${RIGHTS.join(', ')}`)
  if (keys.indexOf('*') !== keys.length - 1) {
    throw new Error(`${where}: keys are * for all, or a prefix with one * at its end`)
  }
  if (right === 'admin' && keys !== '*') {
    throw new Error(`${where}: an admin can back up and flush all keys, so it has no prefix`)
  }
  // That of another program must not become a password that everybody knows who has seen it.
  const isHashed = /^\$[\w-]+\$/.test(secret)
  if (isHashed && !isHash(secret)) {
    throw new Error(`${where} has no whole ${HASH_START} hash: store passwd makes one`)
  }
  const prefix = bytesOf(keys.slice(0, -1))
  return { name: bytesOf(name), right, prefix, secret: bytesOf(secret), isHashed }
}

/** What commands log in with. @throws Error if the file has only the hash of that password. */
export function firstLogin([first]: readonly Account[], path: string): Login {
  if (first && !first.isHashed) return { user: textOf(first.name), password: textOf(first.secret) }
  throw new Error(
    `${path} has only a hash of its first user's password: to log in, name a file with a line user:password`,
  )
}
