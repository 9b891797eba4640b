/** The commands that write the files which say who gets in: `store keygen` and `store passwd`. */
import { type Command, Option } from 'commander'
import { RIGHTS } from '../src/guards/rights.ts'
import type { Io } from '../src/io/io.ts'
import { printableMessage } from '../src/server/inspect/printable.ts'
import { addKey } from './key-file.ts'
import { type PasswdFlags, passwd } from './passwd.ts'
import { runCommand } from './run.ts'

export function addGuardCommands(program: Command, io: Io): void {
  program
    .command('keygen <file>')
    .description('add a new cluster key to a file, which is made if it is not there')
    .addHelpText(
      'after',
      `
Members send with the first key of the file, accept all, and read it again when it changes.
To replace a key: add one on all machines; then make it the first on all; then remove the
old one. store status shows when all have taken a step.

Example:
  store keygen /etc/raftcached/cluster.key`,
    )
    .action((path: string) => runCommand('store keygen', async () => say(await addKey(io, path))))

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
    .action((user: string, path: string | undefined, flags: PasswdFlags) =>
      runCommand('store passwd', async () => {
        const text = await passwd(io, user, path, flags)
        if (path === undefined) process.stdout.write(`${text}\n`)
        else say(text)
      }),
    )
}

function say(line: string): void {
  process.stdout.write(`${printableMessage(line)}\n`)
}
