/** Answers an unknown command with what the user may have meant. */
import type { Command } from 'commander'
import { CLI_COMMANDS } from '../client/commands.ts'

/** Spelling alone suggests only these commands, which do no damage if they are run by mistake. */
const HARMLESS = [
  'up',
  'serve',
  'addlb',
  'addsrv',
  'proxy',
  'status',
  'usage',
  'config',
  'backup',
  'log',
  'keystore',
  'verify',
  'completion',
]

/** For a command, the words that other programs use for its job. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  status: ['leader', 'health', 'info', 'members', 'nodes', 'servers', 'ps'],
  up: ['start', 'run'],
  'client keys': ['list', 'ls', 'scan'],
}

const STOP_WORDS = ['down', 'stop', 'shutdown', 'kill', 'quit', 'exit']
const HOW_TO_STOP =
  'to stop a server or a cluster, press Ctrl-C in its terminal, or use its service manager'

const CLIENT_COMMANDS = [
  ...CLI_COMMANDS.map(({ name }) => name),
  'watch',
  'lock',
  'import',
  'export',
]

/** @param word The first argument, which is not the name of a command. It may be an alias. */
export function addSuggestion(program: Command, word: string): void {
  const hint = hintFor(word)
  if (hint !== null) {
    program.on('command:*', () =>
      program.showHelpAfterError(false).error(`error: unknown command '${word}'${hint}`),
    )
  }
  const { outputError } = program.configureOutput()
  program.configureOutput({
    outputError: (text, write) => outputError?.(hint ? text : withoutHarmfulGuess(text), write),
  })
}

/** Commander suggests the nearest spelling. The nearest harmless one would often be far off. */
function withoutHarmfulGuess(error: string): string {
  return error.replace(/\n\(Did you mean (?:one of )?(.*)\?\)/, (guess, names: string) =>
    names.split(', ').every((name) => HARMLESS.includes(name)) ? guess : '',
  )
}

function hintFor(word: string): string | null {
  if (STOP_WORDS.includes(word)) return `: ${HOW_TO_STOP}`
  const meant = CLIENT_COMMANDS.includes(word)
    ? `client ${word}`
    : Object.keys(SYNONYMS).find((command) => SYNONYMS[command]?.includes(word))
  return meant === undefined ? null : `\n(Did you mean ${meant}?)`
}
