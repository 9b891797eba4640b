/**
 * `raftcached takeover`: replaces the machine's memcached service; see docs/internals/takeover.md.
 */

import { type Command, Option } from 'commander'
import { parsePrefixes } from '../../../src/options/prefixes.ts'
import { applyAddresses } from './addresses.ts'
import { type ForwardFlags, takeOver } from './forward.ts'
import { assertManagesServices, Takeover } from './takeover.ts'
import { undoTakeover } from './undo.ts'

interface TakeoverFlags extends ForwardFlags {
  readonly yes?: boolean
  readonly undo?: boolean
  readonly applyAddresses?: boolean
}

export function register(program: Command): void {
  program
    .command('takeover')
    .description("replace this machine's memcached service, and keep its sessions")
    .option(
      '--keep <prefix...>',
      'copy and keep keys with these prefixes (default: well-known sessions, locks and rate limits)',
      parsePrefixes,
    )
    .option('--except <prefix...>', 'do not apply --keep to these prefixes', parsePrefixes)
    .option('--evict <prefix...>', 'copy and keep all keys except these', parsePrefixes)
    .option('--replace', 'delete the data of an earlier takeover first')
    .option('--undo', 'put memcached back in service, with the kept keys')
    .option('-y, --yes', 'do not ask for confirmation')
    .addOption(new Option('--apply-addresses').hideHelp())
    .addHelpText(
      'after',
      `
Run it as root, on a machine with systemd and the memcached package of Debian or Ubuntu. It copies
the kept keys and possible sessions while memcached serves, and then moves the port to
raftcached-serve.service, which also answers to the name memcached.service.
If a step fails, memcached stays in service or returns.

Examples:
  raftcached takeover
  raftcached takeover --keep _session_id: --yes
  raftcached takeover --undo`,
    )
    .action(run)
}

async function run(flags: TakeoverFlags): Promise<void> {
  if (flags.undo && (flags.keep || flags.except || flags.evict || flags.replace)) {
    throw new Error('--undo copies the keys that the server keeps: give no other flag than --yes')
  }
  assertManagesServices('use raftcached client import --from-memcached instead')
  if (flags.applyAddresses) return applyAddresses()
  await Takeover.run(flags.yes === true, (takeover) =>
    flags.undo ? undoTakeover(takeover) : takeOver(takeover, flags),
  )
}
