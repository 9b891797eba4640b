import { type Command, Option } from 'commander'
import { RIGHTS } from '../../src/guards/rights.ts'
import { printableMessage } from '../../src/server/inspect/printable.ts'
import { io } from '../lib/io.ts'
import { type PasswdFlags, passwd } from '../passwd.ts'
import { runCommand } from '../run.ts'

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
    .action((user: string, path: string | undefined, flags: PasswdFlags) =>
      runCommand('store passwd', async () => {
        const text = await passwd(io, user, path, flags)
        process.stdout.write(`${path === undefined ? text : printableMessage(text)}\n`)
      }),
    )
}
