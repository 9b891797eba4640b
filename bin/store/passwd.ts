/** `store passwd`: makes a user's line for the auth file, with a hash in place of the password. */

import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { type Command, Option } from 'commander'
import { hashPassword, SALT_BYTES } from '../../src/auth/passwords.ts'
import type { Right } from '../../src/auth/permissions.ts'
import { RIGHTS } from '../../src/auth/permissions.ts'
import { bytesOf, textOf } from '../../src/protocol/latin1.ts'
import { printableMessage } from '../../src/protocol/printable.ts'
import { findHeader, HEADER, parseAccount, parseAuthFile } from '../lib/credentials/auth-file.ts'
import { changeSecretFile, printWarning, saysNothing } from '../lib/credentials/secret-file.ts'
import { io } from '../lib/io.ts'

export function register(program: Command): void {
  program
    .command('passwd <user> [file]')
    .description("write a user's line into an auth file, or print it; the password is hashed")
    .addOption(
      new Option('--right <right>', 'what the user may do (default: as it was, or write)').choices(
        RIGHTS,
      ),
    )
    .option('--prefix <text>', 'the user has only keys that begin so (default: as it was, or all)')
    .addHelpText(
      'after',
      `
It asks for the password, or takes the first line of standard input. A file of lines
user:password gets the form with rights, in which those users are admins. Servers read the
file again by themselves.

Examples:
  store passwd ops /etc/raftcached/users --right admin
  store passwd shop /etc/raftcached/users --prefix sessions/ < password.txt`,
    )
    .action(async (user: string, path: string | undefined, flags: PasswdFlags) => {
      const text = await passwd(user, path, flags)
      process.stdout.write(`${path === undefined ? text : printableMessage(text)}\n`)
    })
}

/** A login has to fit into a short request. */
const PASSWORD_BYTES_MAX = 256

interface PasswdFlags {
  readonly right?: Right
  readonly prefix?: string
}

/** @param path The auth file; without one the line is returned. @returns what to print. */
async function passwd(name: string, path: string | undefined, flags: PasswdFlags): Promise<string> {
  if (!/^[^\s:#][^\s:]*$/.test(name)) {
    throw new Error("a user's name has no blank or colon, and does not begin with #")
  }
  if (/[\s*]/.test(flags.prefix ?? '')) throw new Error('a prefix has no blank and no *')
  const hash = await hashOf(bytesOf(await readPassword(name)))
  /** What is not said stays as it was. */
  const lineFor = (before?: string) => {
    const old = before === undefined ? null : parseAccount(before, `${path}: user ${name}`)
    const { right = old?.right ?? 'write', prefix = textOf(old?.prefix ?? '') } = flags
    if (right === 'admin' && prefix !== '' && flags.prefix === undefined) {
      throw new Error(`an admin has all keys, and ${name} has a prefix: --prefix '' removes it`)
    }
    const line = `${name} ${right} ${prefix}* ${hash}`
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
  return `${path}: user ${name} has the right ${right}, for ${keys}`
}

/** Users of memcached's form keep their passwords, and may go on to do everything. Comments stay. */
async function inNewForm(lines: readonly string[], path: string): Promise<string[]> {
  if (lines.every(saysNothing)) return [...lines]
  // Once a password is hashed, nobody can see what was wrong with it.
  const accounts = parseAuthFile(Buffer.from(lines.join('\n')), path, printWarning)
  const converted = [...lines]
  let at = -1
  for (const [index, { name, secret }] of accounts.entries()) {
    at = lines.findIndex((line, each) => each > at && !saysNothing(line))
    const text = textOf(name)
    if (/\s/.test(text)) {
      throw new Error(`${path}: a file with rights can't have the user ${text}: rename it first`)
    }
    // Commands log in as the first user of a file, which a hash would end.
    const isKept = index === 0 && /^[!-#%-~]+$/.test(secret)
    converted[at] = `${text} admin * ${isKept ? secret : await hashOf(secret)}`
  }
  return converted
}

function hashOf(password: string): Promise<string> {
  return hashPassword(password, Buffer.from(io.random.hex(SALT_BYTES), 'hex'))
}

/** The first line of standard input. A terminal asks twice, and shows nothing of it. */
async function readPassword(name: string): Promise<string> {
  const { stdin: input, stderr } = process
  const terminal = input.isTTY === true
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const reader = createInterface({ input, output, terminal, historySize: 0 })
  const lines = reader[Symbol.asyncIterator]()
  const ask = async (question: string): Promise<string> => {
    if (terminal) stderr.write(question)
    const { value = '' } = await lines.next()
    if (terminal) stderr.write('\n')
    return value.replace(/^\ufeff/, '')
  }
  try {
    const password = await ask(`password for ${name}: `)
    if (password === '') throw new Error('no password was given: nothing was changed')
    if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX || /[\0\ufffd]/.test(password)) {
      throw new Error(`a password is text in UTF-8 of up to ${PASSWORD_BYTES_MAX} bytes`)
    }
    if (!terminal || password === (await ask('the same again: '))) return password
    throw new Error('the two differ: nothing was changed')
  } finally {
    reader.close()
  }
}
