/** Builds every command but `client`. They are loaded on demand, so that each starts quickly. */
import type { Command } from 'commander'
import { createProgram, HELP_HINT } from '../lib/environment.ts'
import { reportFailure } from '../lib/errors.ts'

/** In the order of the command reference. */
const SUBCOMMANDS = new Map<string, () => Promise<{ register(program: Command): void }>>([
  ['up', () => import('./up/command.ts')],
  ['serve', () => import('./serve/command.ts')],
  ['takeover', () => import('./takeover.ts')],
  ['invite', () => import('./machines/invite.ts')],
  ['join', () => import('./machines/join.ts')],
  ['leave', () => import('./machines/leave.ts')],
  ['addlb', () => import('./addlb.ts')],
  ['addsrv', () => import('./addsrv.ts')],
  ['proxy', () => import('./proxy.ts')],
  ['node', () => import('./node.ts')],
  ['status', () => import('./status/command.ts')],
  ['usage', () => import('./usage.ts')],
  ['shards', () => import('./shards/command.ts')],
  ['remove', () => import('./remove.ts')],
  ['transfer-leadership', () => import('./transfer-leadership.ts')],
  ['config', () => import('./config.ts')],
  ['keygen', () => import('./keygen.ts')],
  ['passwd', () => import('./passwd.ts')],
  ['moved', () => import('./moved.ts')],
  ['recover', () => import('./recover.ts')],
  ['backup', () => import('./backup/command.ts')],
  ['restore', () => import('./restore/command.ts')],
  ['log', () => import('./log.ts')],
  ['keystore', () => import('./keystore.ts')],
  ['verify', () => import('./verify.ts')],
  ['completion', () => import('./completion/command.ts')],
])

/** @param word The first command-line argument. Without it, the program has every subcommand. */
export async function storeProgram(word = ''): Promise<Command> {
  const program = createProgram('raftcached')
    .showHelpAfterError(HELP_HINT)
    .description('A durable, replicated key-value store that any memcached client can use.')
  if (word === '--version' || word === '-V') return program
  // `completion` needs every subcommand. An alias is not in the table, so it loads them all too.
  const only = word === 'completion' ? undefined : SUBCOMMANDS.get(word)
  const loaders = only ? [only] : [...SUBCOMMANDS.values()]
  for (const { register } of await Promise.all(loaders.map((load) => load()))) register(program)
  const isUnknown = /^[^-]/.test(word) && word !== 'help' && !SUBCOMMANDS.has(word)
  if (isUnknown) (await import('./suggestions.ts')).addSuggestion(program, word)
  return program
}

export async function runStore(program: Command): Promise<void> {
  await program.parseAsync().catch((error) => reportFailure(`raftcached ${program.args[0]}`, error))
}
