/**
 * Parses the UTF-8 file of users who may log in. In memcached's format it has `user:password`
 * lines, and every user is an admin. The second format adds roles and key prefixes:
 *
 *     users 2
 *     anna  admin  *           $scrypt$ln=15,r=8,p=1$...
 *     shop  write  sessions/*  a password
 *
 * Both formats ignore blank lines and lines that begin with `#`. A password ends with its line.
 *
 * One invalid line rejects the whole file. Skipping the line would lock its user out, and skipping
 * all lines would disable authentication.
 */

import { HASH_START, isHash } from '../../../src/auth/passwords.ts'
import { ROLES } from '../../../src/auth/permissions.ts'
import type { Account } from '../../../src/auth/users.ts'
import type { Login } from '../../../src/client/login.ts'
import type { Disk } from '../../../src/io/io.ts'
import { isBlankOrComment, linesOf } from '../../../src/options/text-file.ts'
import { bytesOf, textOf } from '../../../src/protocol/latin1.ts'
import { readSecretFile } from './secret-file.ts'

export const HEADER = 'users 2'

type Warn = (warning: string) => void

/** Valid passwords that are probably mistakes. Only the first match is reported. */
const SUSPECT_PASSWORDS: readonly (readonly [pattern: RegExp, warning: string])[] = [
  [/\s(#|\/\/\s)/, 'includes what looks like a comment: move a comment to a line of its own'],
  [/^\S*\*,?\s+\S|^\S+[/:]\*$/, 'begins with what looks like a key prefix: a user has only one'],
  [/\s$/, 'ends with a blank, which clients must send too: remove it unless it is intended'],
  [/^\s/, 'begins with a blank, which clients must send too: remove it unless it is intended'],
  [/[^\S ]|\p{C}/u, 'contains a tab or an invisible character: type it again'],
  [/^["'“‘].*["'”’]$/, 'includes its quotation marks: remove them unless they are intended'],
  [
    /^\$[\w-]+\$|^\{S?SHA\}/,
    'looks like a hash, but is used as plain text: to store a hash, use raftcached passwd',
  ],
]

/** @throws Error with a one-line message that never contains a password. */
export async function readAuthFile(disk: Disk, path: string, warn?: Warn): Promise<Account[]> {
  return parseAuthFile(await readSecretFile(disk, path, '--auth-file'), path, warn)
}

/**
 * @param warn Called for each suspect line, and only if the whole file is valid.
 * @returns the users as servers compare them: latin1 text, one character for each byte.
 */
export function parseAuthFile(bytes: Buffer, path: string, warn: Warn = () => {}): Account[] {
  const lines = linesOf(bytes, path)
  const header = findHeader(lines)
  const names = new Set<string>()
  const warnings: string[] = []
  const accounts = lines.flatMap((line, at) => {
    if (at === header || isBlankOrComment(line)) return []
    const where = `${path}: line ${at + 1}`
    const account = header === -1 ? parseLogin(line, where) : parseAccount(line, where)
    const { name } = account
    if (names.has(name)) throw new Error(`${where} names user ${textOf(name)} again`)
    names.add(name)
    const warning = describeSuspect(account)
    if (warning !== null) warnings.push(`${where}: ${warning}`)
    return account
  })
  for (const warning of warnings) warn(warning)
  if (accounts.length > 0) return accounts
  if (header !== -1) throw new Error(`${path} has no user: raftcached passwd adds one`)
  throw new Error(`${path} has no user: it needs a line user:password`)
}

/** @returns the header's index, or -1. Only comments and blank lines may precede it. */
export function findHeader(lines: readonly string[]): number {
  const first = lines.findIndex((line) => !isBlankOrComment(line))
  return lines[first]?.trim().replace(/\s+/, ' ') === HEADER ? first : -1
}

/** @returns what is probably a mistake in a valid account, without quoting its password. */
function describeSuspect(account: Account): string | null {
  const [name, secret] = [textOf(account.name), textOf(account.secret)]
  if (/^(;|\/\/|--)/.test(name)) return 'this line defines a user: only # begins a comment'
  if (/^user(name)?:pass(word)?$/i.test(`${name}:${secret}`)) {
    return 'this looks like a heading, but defines a user: put # before it'
  }
  if (/[\s\p{C}]|^["'“‘]/u.test(name) || /\p{C}/u.test(textOf(account.prefix))) {
    return 'the name or prefix contains a quotation mark or an invisible character: type it again'
  }
  const text = `${name} ${textOf(account.prefix)} ${secret}`
  if (text !== text.normalize()) {
    return 'a character is not in its usual Unicode form (NFC), which clients are likely to send: type it again'
  }
  if (account.isHashed) return null
  const found = SUSPECT_PASSWORDS.find(([pattern]) => pattern.test(secret))
  return found ? `the password ${found[1]}` : null
}

function parseLogin(line: string, where: string): Account {
  // The password is the rest of the line, and may have spaces and colons.
  const [, name, secret] = /^([^: ]+):(.+)$/.exec(line) ?? []
  if (name === undefined || secret === undefined) {
    throw new Error(
      `${where} is not user:password, with no blank in the user's name; a file with roles begins with a line "${HEADER}"`,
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
    throw new Error(`${where} must have four fields: user (without a colon), role, keys, password`)
  }
  const right = ROLES.find((each) => each === word)
  if (!right) throw new Error(`${where}: the role must be one of ${ROLES.join(', ')}`)
  if (keys.indexOf('*') !== keys.length - 1) {
    throw new Error(`${where}: keys are * for all, or a prefix with one * at its end`)
  }
  if (right === 'admin' && keys !== '*') {
    throw new Error(`${where}: an admin can back up and flush all keys, so it has no prefix`)
  }
  // Another program's hash must not become a plaintext password, usable by anyone who has seen it.
  const isHashed = /^\$[\w-]+\$/.test(secret)
  if (isHashed && /\s/.test(secret)) {
    throw new Error(`${where} has text after the hash: move a comment to a line of its own`)
  }
  if (isHashed && !isHash(secret)) {
    throw new Error(`${where} has no valid ${HASH_START} hash: create one with raftcached passwd`)
  }
  const prefix = bytesOf(keys.slice(0, -1))
  return { name: bytesOf(name), right, prefix, secret: bytesOf(secret), isHashed }
}

/** The login that commands use. @throws Error if the first user's password is hashed. */
export function firstLogin([first]: readonly Account[], path: string): Login {
  if (first && !first.isHashed) return { user: textOf(first.name), password: textOf(first.secret) }
  throw new Error(
    `${path} has only a hash of its first user's password: to log in, name a file with a line user:password`,
  )
}
