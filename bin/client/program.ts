/** Builds the `client` program: its commands, their help, and the exit status (outcome.ts). */
import type { Command } from 'commander'
import { explain } from '../../src/admin/explain.ts'
import { printableJson, printableMessage } from '../../src/protocol/printable.ts'
import { addClusterFlags } from '../lib/cluster-flags.ts'
import { createProgram } from '../lib/environment.ts'
import { parseCount } from '../lib/flags.ts'
import { io } from '../lib/io.ts'
import { COMMANDS, OPTIONS, type Command as Word } from './commands.ts'
import { type ClientFlags, withClient } from './connection.ts'
import { History, historyPath } from './history.ts'
import { openInput } from './input.ts'
import { EXIT, EXIT_HELP, errorJson, exitStatusOf, graver, UsageError } from './outcome.ts'
import { paramsOf } from './parse.ts'
import { runPrompt } from './prompt.ts'
import { commandOf, PUT_GET_HELP, type PutGetFlags } from './put-get.ts'
import { runScript } from './script.ts'
import { Session } from './session.ts'
import { runSingle, type SingleFlags } from './single.ts'
import { runExport, runImport } from './transfer/command.ts'

/** Commands with the flag `--raw`, which prints only the value. */
const HAS_RAW = ['get', 'read', 'iget']

export function clientProgram(): Command {
  const program = createProgram('client')
    .description('Reads and writes keys of a raftcached cluster, found through its load balancer.')
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? EXIT.done : EXIT.usage))
    .showHelpAfterError()
    .addHelpText(
      'after',
      `
Without a command it opens a prompt, or runs the lines of standard input: client prompt --help.

${PUT_GET_HELP}

${EXIT_HELP}

Examples:
  client set greeting "hello world"
  client`,
    )

  addFlags(program.command('prompt', { isDefault: true }))
    .description('open a prompt, or run the lines of standard input if it is not a terminal')
    .option('--put <key>', 'store a value instead, and print `OK, server3`')
    .option('--val <value>', 'the value for --put; - for standard input')
    .option('--get <key>', 'read a key instead, and print `key1, value1, server3`')
    .allowExcessArguments()
    .addHelpText(
      'after',
      `
At the prompt help lists the commands, Tab completes them and the keys named so far, Ctrl-C
clears the line, Ctrl-D ends. What was typed is kept in ~/.raftcached_history, or in the file
that $RAFTCACHED_HISTORY names.

A script gets a reply a line, in order; error: line N: why for a line that failed. The lines
behind that one are run all the same, unless no server can be reached. The exit status is
that of the gravest failure, 0 where there was none.

${PUT_GET_HELP}

Examples:
  client
  client prompt --lb lb1.example:5002
  printf 'write k "two words"\\nread k\\n' | client`,
    )
    .action((flags: ClientFlags & PutGetFlags, command: Command) =>
      run(flags, async () => {
        const [unknown] = command.args
        if (unknown !== undefined) {
          const hint = 'put flags after the command; see client --help'
          throw new UsageError(`no such command: ${unknown}; ${hint}`)
        }
        const isJson = flags.json === true
        const single = commandOf(flags)
        return withClient(io, flags, async (context) => {
          if (single) return runSingle(single.command, single.words, { json: isJson }, context)
          const session = new Session(context)
          if (!process.stdin.isTTY) {
            const { stdout: output, stderr: errors } = process
            return runScript(session, { input: openInput(), output, errors }, isJson)
          }
          const history = new History(historyPath(process.env), (text) =>
            process.stderr.write(`client: ${printableMessage(text)}\n`),
          )
          await runPrompt(session, history, isJson)
          return EXIT.done
        })
      }),
    )

  for (const word of COMMANDS) addWord(program, word)

  addFlags(program.command('import <file>'))
    .description('import items from a JSON Lines file, as written by client export')
    .addHelpText(
      'after',
      `
A line an item: {"key":"k","value":"v","flags":0,"expiresAt":"2026-12-31T23:59:59Z"}. A value
that is not text is in "base64" instead; flags and expiresAt may be left out. What has expired
is left out. A time without a zone is UTC. Pretty-printed objects, one array of objects, and
UTF-16 with a byte order mark are read too.

Interrupted, or failed, it leaves <file>.progress, which says how many lines are stored for
good, and the same command goes on from there.

A line is set again where nobody knows what became of it, and the first may take effect yet,
from a server that hangs: then a later line of its key is not set (exit status 4) until the
command is given again. What others have set since it may undo; and so may what an import had
sent that ended before it was done, later lines too.

Example:
  client import ./items.jsonl`,
    )
    .action((path: string, flags: ClientFlags) =>
      run(flags, () =>
        withClient(io, flags, (context) => runImport(io, context, path, flags.json === true)),
      ),
    )

  addFlags(program.command('export <file>'))
    .description('export a consistent snapshot to a JSON Lines file; - is standard output')
    .option('--force', 'overwrite an existing file')
    .addHelpText(
      'after',
      `
Takes a backup into <file>.backup, as store backup does, makes lines out of it, and removes
it. Interrupted when the backup is whole, the same command goes on with it, and has the items
as of then; interrupted before, it begins anew. CAS uniques are not kept.

To standard output, the backup is in the folder for temporary files ($TMPDIR) meanwhile, and
what was exported is said on standard error.

Examples:
  client export ./items.jsonl
  client export - | gzip > items.jsonl.gz`,
    )
    .action((path: string, flags: ClientFlags & { force?: boolean }) =>
      run(flags, () =>
        withClient(io, flags, (context, cluster) => runExport(cluster, context, path, flags)),
      ),
    )

  return program
}

function addFlags(command: Command): Command {
  return addClusterFlags(command)
    .option('--json', 'print results and errors as JSON, one object per line')
    .option('--timeout <ms>', 'timeout of each request', parseCount)
}

/** Adds a command of the table in client/commands.ts to the program. */
function addWord(program: Command, word: Word): void {
  const command = addFlags(program.command(`${word.name} ${word.params}`.trimEnd()))
  for (const name of word.options) {
    const { value, help } = OPTIONS[name]
    command.option(value === null ? `--${name}` : `--${name} ${value}`, help)
  }
  const notes: string[] = []
  if (HAS_RAW.includes(word.name)) {
    command.option('--raw', 'print only the bytes of the value; takes one key')
    notes.push('Control characters are escaped on a terminal, and unchanged otherwise.\n')
  }
  if (paramsOf(word).some(({ name }) => name === 'value')) {
    notes.push('Use - to read the value from standard input. Use -- to end the flags.\n')
  }
  command
    .description(word.help)
    .addHelpText('after', ['', ...notes, `Example:\n  client ${word.example}`].join('\n'))
    .action((...given: unknown[]) => {
      const flags = given.at(-2) as ClientFlags & SingleFlags
      const words = given.slice(0, -2).flat() as (string | undefined)[]
      const typed = words.filter((word) => word !== undefined)
      return run(flags, () =>
        withClient(io, flags, (context) => runSingle(word, typed, flags, context)),
      )
    })
}

/** Ends the process when standard output can't be written. */
function endWhereUnwritten(): void {
  process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
    if (code === 'EPIPE') process.exit() // the reader has all that it wants: `| head`
    process.stderr.write(`client: standard output can't be written (${code})\n`)
    // This has its own exit status, as it says nothing about the request, unless that failed with a
    // graver one.
    process.exit(graver(Number(process.exitCode ?? EXIT.done), EXIT.file))
  })
  process.stderr.on('error', () => {}) // the exit status still tells the result
}

/** Runs a command, and reports a failure in one line. */
async function run(flags: ClientFlags, command: () => Promise<number>): Promise<void> {
  endWhereUnwritten()
  try {
    process.exitCode = await command()
  } catch (error) {
    const message = explain(error)
    if (flags.json) process.stdout.write(`${printableJson(errorJson(error, message))}\n`)
    else process.stderr.write(`client: ${message}\n`)
    process.exitCode = exitStatusOf(error)
  }
}
