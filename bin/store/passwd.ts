/** `raftcached passwd`: creates a user's line for the auth file, with a hashed password. */

import { type Command, Option } from 'commander'
import { hashPassword, SALT_BYTES } from '../../src/auth/passwords.ts'
import type { UserRole } from '../../src/auth/permissions.ts'
import { ROLES } from '../../src/auth/permissions.ts'
import { isBlankOrComment, linesOf } from '../../src/options/text-file.ts'
import { bytesOf, textOf } from '../../src/protocol/latin1.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { findHeader, HEADER, parseAccount, parseAuthFile } from '../lib/credentials/auth-file.ts'
import { changeSecretFile, printWarning } from '../lib/credentials/secret-file.ts'
import { openHiddenInput, readSecretBytes } from '../lib/hidden-input.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('passwd <user> [file]')
    .description('add or update a user in an auth file, or print the line; the password is hashed')
    .addOption(
      new Option(
        '--right, --role <role>',
        "the user's role (default: unchanged, or write)",
      ).choices(ROLES),
    )
    .option(
      '--prefix <text>',
      'restrict the user to keys with this prefix (default: unchanged, or all keys)',
    )
    .addHelpText(
      'after',
      `
The password is read from a prompt, or from the first line of standard input. A file of
user:password lines is converted to the format with roles, and its users become admins. Servers
reload the file automatically. --right is an alias for --role.

Examples:
  raftcached passwd ops /etc/raftcached/users --role admin
  raftcached passwd shop /etc/raftcached/users --prefix sessions/ < password.txt`,
    )
    .action(async (user: string, path: string | undefined, flags: PasswdFlags) => {
      const text = await passwd(user, path, flags)
      process.stdout.write(`${path === undefined ? text : printableMessage(text)}\n`)
    })
}

/** A login must fit in a short request. */
const PASSWORD_BYTES_MAX = 256

interface PasswdFlags {
  readonly role?: UserRole
  readonly prefix?: string
}

/** @param path The auth file; without one the line is returned. @returns what to print. */
async function passwd(name: string, path: string | undefined, flags: PasswdFlags): Promise<string> {
  if (!/^[^\s:#][^\s:]*$/.test(name)) {
    throw new Error("a user's name has no blank or colon, and does not begin with #")
  }
  if (/[\s*]/.test(flags.prefix ?? '')) throw new Error('a prefix has no blank and no *')
  const hash = await saltedHashOf(bytesOf(await readPassword(name)))
  /** Omitted flags keep the user's current settings. */
  const lineFor = (before?: string) => {
    const old = before === undefined ? null : parseAccount(before, `${path}: user ${name}`)
    const { role = old?.right ?? 'write', prefix = textOf(old?.prefix ?? '') } = flags
    if (role === 'admin' && prefix !== '' && flags.prefix === undefined) {
      throw new Error(`an admin has all keys, and ${name} has a prefix: --prefix '' removes it`)
    }
    const line = `${name} ${role} ${prefix}* ${hash}`
    parseAccount(line, `user ${name}`)
    return line
  }
  if (path === undefined) return lineFor()
  const accounts = await changeSecretFile(io.disk, path, parseAuthFile, async (found) => {
    const lines = findHeader(found) === -1 ? [HEADER, ...(await inNewForm(found, path))] : found
    const header = findHeader(lines)
    const at = lines.findIndex((line, at) => at > header && line.trim().split(/\s/)[0] === name)
    return at === -1 ? [...lines, lineFor()] : lines.with(at, lineFor(lines[at]))
  })
  const { right, prefix = '' } = accounts.find((each) => each.name === bytesOf(name)) ?? {}
  const keys = prefix === '' ? 'all keys' : `keys that begin with ${textOf(prefix)}`
  return `${path}: user ${name} has the role ${right}, for ${keys}`
}

/** Converts from memcached's format. Users keep their passwords and become admins. */
async function inNewForm(lines: readonly string[], path: string): Promise<string[]> {
  if (lines.every(isBlankOrComment)) return [...lines]
  // Warn now: a suspect password can't be detected once it is hashed.
  const accounts = parseAuthFile(Buffer.from(lines.join('\n')), path, printWarning)
  const converted = [...lines]
  let at = -1
  for (const [index, { name, secret }] of accounts.entries()) {
    at = lines.findIndex((line, each) => each > at && !isBlankOrComment(line))
    const text = textOf(name)
    if (/\s/.test(text)) {
      throw new Error(`${path}: a file with roles can't have the user ${text}: rename it first`)
    }
    // Commands log in as the first user, so that password stays in plaintext.
    const isKept = index === 0 && /^[!-#%-~]+$/.test(secret)
    converted[at] = `${text} admin * ${isKept ? secret : await saltedHashOf(secret)}`
  }
  return converted
}

function saltedHashOf(password: string): Promise<string> {
  return hashPassword(password, Buffer.from(io.random.hex(SALT_BYTES), 'hex'))
}

/** Reads the first line of standard input. On a terminal it prompts twice, without echo. */
async function readPassword(name: string): Promise<string> {
  if (!process.stdin.isTTY) {
    const bytes = await readSecretBytes(process.stdin, (read) => read.includes('\n'))
    return validPassword(linesOf(bytes, 'standard input', { marksInvalid: true })[0] ?? '')
  }
  const input = openHiddenInput()
  try {
    const password = validPassword((await input.ask(`password for ${name}: `)) ?? '')
    if (password === (await input.ask('retype the password: '))) return password
    throw new Error('the passwords do not match: nothing was changed')
  } finally {
    input.close()
  }
}

function validPassword(password: string): string {
  if (password === '') throw new Error('no password was given: nothing was changed')
  if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX || /[\0\ufffd]/.test(password)) {
    throw new Error(`a password is text in UTF-8 of up to ${PASSWORD_BYTES_MAX} bytes`)
  }
  return password
}
