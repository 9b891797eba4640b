/** Builds the `client` program: its commands, their help, and the exit status (outcome.ts). */

import type { Command } from 'commander'
import { explain } from '../../src/admin/explain.ts'
import { parseCount, parseSeconds } from '../../src/options/values.ts'
import { printableJson, printableMessage } from '../../src/protocol/printable.ts'
import { OLDEST_MEMCACHED } from '../../src/transfer/memcached/peer.ts'
import { addClusterFlags } from '../lib/cluster-flags.ts'
import { createProgram, HELP_HINT } from '../lib/environment.ts'
import { io } from '../lib/io.ts'
import { CLI_COMMANDS, CLI_OPTIONS, type CliCommand as ClientCommand } from './commands.ts'
import { type ClientFlags, withClient } from './connection.ts'
import {
  checkDeleteTarget,
  DELETE_PREFIX_HELP,
  type DeleteFlags,
  onlyPrefix,
  runDeletePrefix,
} from './delete-prefix.ts'
import { History, historyPath } from './history.ts'
import { openInput } from './input.ts'
import { KEYS_HELP, runKeys } from './keys.ts'
import { LOCK_HELP, type LockFlags, runLock } from './lock.ts'
import { addCopyFlags, type CopyFlags, fileOf, parseMemcached, runCopy } from './memcached.ts'
import { EXIT, EXIT_HELP, errorJson, exitStatusOf, moreSevere, UsageError } from './outcome.ts'
import { paramsOf } from './parse.ts'
import { runPrompt } from './prompt.ts'
import { commandOf, PUT_GET_HELP, type PutGetFlags } from './put-get.ts'
import { runScript } from './script.ts'
import { Session } from './session.ts'
import { assertIntact, runSingle, type SingleFlags } from './single.ts'
import { runExport, runImport } from './transfer.ts'
import { checkWatchTarget, runWatch, WATCH_HELP, type WatchFlags } from './watch.ts'

/** Commands with the flag `--raw`, which prints only the value. */
const HAS_RAW = ['get', 'read', 'iget']

export function clientProgram(): Command {
  const program = createProgram('raftcached client')
    .showHelpAfterError(HELP_HINT)
    .description('Reads and writes keys, by default those of the raftcached on this machine.')
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? EXIT.done : EXIT.usage))
    .addHelpText(
      'after',
      `
Without a command it opens a prompt, or runs the lines of standard input. See
raftcached client prompt --help.

${PUT_GET_HELP}

${EXIT_HELP}

Examples:
  raftcached client set greeting "hello world"
  raftcached client`,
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
At the prompt, help lists the commands, Tab completes commands and keys used so far, Ctrl-C
clears the line, and Ctrl-D exits. History is saved in ~/.raftcached_history, or in the file
named by $RAFTCACHED_HISTORY.

A script prints one reply per line, in order, and "error: line N: reason" for a failed line.
Later lines still run, unless no server can be reached. The exit status is that of the most
severe failure, or 0 if there was none.

${PUT_GET_HELP}

Examples:
  raftcached client
  raftcached client prompt --lb lb1.example:5002
  printf 'write k "two words"\\nread k\\n' | raftcached client`,
    )
    .action((flags: ClientFlags & PutGetFlags, command: Command) =>
      run(flags, async () => {
        const [unknown] = command.args
        if (unknown !== undefined) {
          const isCommand = command.parent?.commands.some((each) => each.name() === unknown)
          throw new UsageError(
            isCommand
              ? `put flags after the command, as in: raftcached client ${unknown} --server HOST:PORT`
              : `no such command: ${unknown}; see raftcached client --help`,
          )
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
            process.stderr.write(`raftcached client: ${printableMessage(text)}\n`),
          )
          await runPrompt(session, history, isJson)
          return EXIT.done
        })
      }),
    )

  for (const word of CLI_COMMANDS) {
    if (word.name === 'delete') addDelete(program, word)
    else if (word.name === 'keys') addKeys(program, word)
    else addCommand(program, word)
  }

  addFlags(program.command('watch [key]'))
    .description('print the state of a key or a prefix, and then its changes')
    .option('--prefix <prefix>', 'watch all keys with this prefix')
    .addHelpText('after', WATCH_HELP)
    .action((key: string | undefined, flags: ClientFlags & WatchFlags) =>
      run(flags, () => {
        checkWatchTarget(key, flags)
        return withClient(io, flags, ({ client }) => runWatch(client, key, flags))
      }),
    )

  addFlags(program.command('lock <name> <command...>'))
    .usage('[options] <name> -- <command...>')
    .description('run a command while holding a lock')
    .option(
      '--expires <seconds>',
      'the lease, which is renewed while the command runs',
      parseCount,
      10,
    )
    .option(
      '--wait <seconds>',
      'give up after this time; 0 tries once (default: no limit)',
      parseSeconds,
    )
    .addHelpText('after', LOCK_HELP)
    .action((name: string, command: string[], flags: ClientFlags & LockFlags) =>
      run(flags, () => {
        assertIntact(name)
        return withClient(io, flags, ({ client }) => runLock(client, name, command, flags))
      }),
    )

  const importing = program
    .command('import [file]')
    .option(
      '--from-memcached <host:port...>',
      'copy from running memcached servers',
      parseMemcached,
    )
    .option('--dry-run', 'only report what they hold, and which options of raftcached serve fit')
  addFlags(addCopyFlags(importing))
    .description(
      'import items from a JSON Lines file, as written by raftcached client export, or from memcached',
    )
    .addHelpText(
      'after',
      `
One item per line: {"key":"k","value":"v","flags":0,"expiresAt":"2026-12-31T23:59:59Z"}. Use
"base64" instead of "value" for binary data; flags and expiresAt are optional. Expired items
are skipped. A time without a zone is UTC. Pretty-printed objects, one array of objects, and
UTF-16 with a byte order mark are also accepted.

An interrupted or failed import records the number of durably stored lines in
<file>.progress. Run the same command to resume.

A line whose outcome is unknown is sent again, but a hung server may still apply the first
attempt. The import therefore stops at a later line with the same key (exit status 4) until
you rerun it. Such a late write can overwrite newer writes by other clients. Requests sent by
an import that ended early can do the same, and can also overwrite later lines.

With --from-memcached, which needs memcached ${OLDEST_MEMCACHED} or later, it refuses a store that already
has such keys. It never overwrites or revives a key that the application has changed in the store.
Run the same command in the same directory to resume.

Examples:
  raftcached client import ./items.jsonl
  raftcached client import --from-memcached 127.0.0.1:11211 --dry-run
  raftcached client import --from-memcached 127.0.0.1:11211 --follow --server 127.0.0.1:11311`,
    )
    .action((given: string | undefined, flags: CopyFlags) =>
      run(flags, () => {
        const path = fileOf(given, flags, '--from-memcached')
        if (path === null) return runCopy(io, flags)
        return withClient(io, flags, (context) => runImport(io, context, path, flags.json === true))
      }),
    )

  const exporting = program
    .command('export [file]')
    .option('--to-memcached <host:port>', 'copy to a running memcached server', parseMemcached)
  addFlags(addCopyFlags(exporting))
    .description(
      'export a consistent snapshot to a JSON Lines file (- is standard output), or to memcached',
    )
    .option('--force', 'overwrite an existing file')
    .addHelpText(
      'after',
      `
Saves a backup to <file>.tmp-keystore, as raftcached backup does, converts it, and removes it. An
interrupted export starts over. CAS uniques are not exported.

When exporting to standard output, the backup is kept in the temporary directory ($TMPDIR),
and the summary is printed to standard error.

Examples:
  raftcached client export ./items.jsonl
  raftcached client export - | gzip > items.jsonl.gz
  raftcached client export --to-memcached 127.0.0.1:11211 --replace --follow`,
    )
    .action((given: string | undefined, flags: CopyFlags & { force?: boolean }) =>
      run(flags, () => {
        const path = fileOf(given, flags, '--to-memcached')
        if (path === null) return runCopy(io, flags)
        return withClient(io, flags, (_, cluster) => runExport(cluster, path, flags))
      }),
    )

  return program
}

function addFlags(command: Command): Command {
  return addClusterFlags(command)
    .option('--json', 'print results and errors as JSON, one object per line')
    .option('--timeout <ms>', 'timeout of each request', parseCount)
}

/** Adds a command from the table in commands.ts to the program. */
function addCommand(program: Command, word: ClientCommand): void {
  const command = addFlags(program.command(`${word.name} ${word.params}`.trimEnd()))
  for (const name of word.options) {
    const { value, help } = CLI_OPTIONS[name]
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
    .addHelpText(
      'after',
      ['', ...notes, `Example:\n  raftcached client ${word.example}`].join('\n'),
    )
    .action((...given: unknown[]) => {
      const flags = given.at(-2) as ClientFlags & SingleFlags
      const words = given.slice(0, -2).flat() as (string | undefined)[]
      const typed = words.filter((word) => word !== undefined)
      return run(flags, () =>
        withClient(io, flags, (context) => runSingle(word, typed, flags, context)),
      )
    })
}

/** On the command line, `keys` does not collect its replies. */
function addKeys(program: Command, word: ClientCommand): void {
  addFlags(program.command(`${word.name} ${word.params}`))
    .description(word.help)
    .addHelpText('after', `${KEYS_HELP}\n\nExample:\n  raftcached client ${word.example}`)
    .action((prefix: string | undefined, flags: ClientFlags) =>
      run(flags, () =>
        withClient(io, flags, (context) => runKeys(context, prefix ?? '', flags.json === true)),
      ),
    )
}

/** On the command line, `delete` takes a prefix too. */
function addDelete(program: Command, word: ClientCommand): void {
  addFlags(program.command('delete [key]'))
    .description('remove a key, or all keys with a prefix')
    .option('--prefix <prefix>', 'remove all keys with this prefix', onlyPrefix)
    .option('--dry-run', 'with --prefix: print the keys instead of removing them')
    .addHelpText('after', `${DELETE_PREFIX_HELP}\n\nExample:\n  raftcached client ${word.example}`)
    .action((key: string | undefined, flags: ClientFlags & DeleteFlags) =>
      run(flags, () => {
        checkDeleteTarget(key, flags)
        return withClient(io, flags, (context) =>
          key === undefined
            ? runDeletePrefix(io, context, flags)
            : runSingle(word, [key], flags, context),
        )
      }),
    )
}

/** Exits when standard output can't be written. */
function exitOnOutputError(): void {
  process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
    if (code === 'EPIPE') process.exit() // the reader is done, as with `| head`
    process.stderr.write(`raftcached client: standard output can't be written (${code})\n`)
    // This says nothing about the request, so it has its own exit status, unless the request's is
    // more severe.
    process.exit(moreSevere(Number(process.exitCode ?? EXIT.done), EXIT.file))
  })
  process.stderr.on('error', () => {}) // the exit status still reports the result
}

/** Runs a command, and reports a failure in one line. */
async function run(flags: ClientFlags, command: () => Promise<number>): Promise<void> {
  exitOnOutputError()
  try {
    process.exitCode = await command()
  } catch (error) {
    const message = explain(error)
    if (flags.json) process.stdout.write(`${printableJson(errorJson(error, message))}\n`)
    else process.stderr.write(`raftcached client: ${message}\n`)
    process.exitCode = exitStatusOf(error)
  }
}
