/**
 * `raftcached takeover`: replaces the machine's memcached service; see docs/internals/design/procedures.md.
 */

import { type Command, Option } from 'commander'
import { parseForms, parsePrefixes, parseSuffixes } from '../../src/options/prefixes.ts'
import { applyAddresses } from '../../src/procedures/socket-addresses.ts'
import { takeOver } from '../../src/procedures/takeover.ts'
import type { TakeoverRequest } from '../../src/procedures/takeover-plan.ts'
import { undoTakeover } from '../../src/procedures/undo.ts'
import { LIST_NAMES } from '../../src/protocol/cluster/eviction-settings.ts'
import { readCookie } from '../lib/hidden-input.ts'
import { assertManagesServices, createRun, withSignalsDeferred } from '../lib/terminal-operator.ts'

interface TakeoverFlags extends Omit<TakeoverRequest, 'cookie'> {
  readonly cookie?: boolean
  readonly undo?: boolean
  readonly applyAddresses?: boolean
}

export function register(program: Command): void {
  program
    .command('takeover')
    .description("replace this machine's memcached service, and keep its sessions")
    .option(
      '--keep <prefix...>',
      'copy and keep keys with these prefixes, besides well-known sessions, rate limits and results',
      parsePrefixes,
    )
    .option(
      '--keep-id <form...>',
      'copy and keep keys of these forms, such as {hex:64}, besides those of recognized sessions; or none',
      parseForms,
    )
    .option('--except <prefix...>', 'do not apply --keep to these prefixes', parsePrefixes)
    .option('--except-suffix <suffix...>', 'do not apply --keep to these suffixes', parseSuffixes)
    .option('--evict <prefix...>', 'copy and keep all keys except these', parsePrefixes)
    .option('--cookie', 'keep the sessions of a cookie, read from the terminal or standard input')
    .option(
      '--possible-sessions',
      'copy the keys that only look like sessions, and let them survive a restart',
    )
    .option('--no-possible-sessions', 'treat those keys as cache, without a question')
    .option('--replace', 'delete the data of an earlier takeover first')
    .option('--undo', 'put memcached back in service, with the kept keys')
    .option('-y, --yes', 'ask nothing')
    .addOption(new Option('--apply-addresses').hideHelp())
    .addHelpText(
      'after',
      `
Run it as root, on a machine with systemd and the memcached package of Debian or Ubuntu. It copies
the kept keys while memcached serves, and then moves the port to raftcached-serve.service, which also
answers to the name memcached.service.
If a step fails, memcached stays in service or returns. If the command is interrupted, run it again.
After a takeover, the command only adds the prefixes of --keep.

Examples:
  raftcached takeover
  raftcached takeover --cookie
  raftcached takeover --keep cart: --yes
  raftcached takeover --undo`,
    )
    .action(act)
}

async function act(flags: TakeoverFlags): Promise<void> {
  if (
    flags.undo &&
    (LIST_NAMES.some((name) => flags[name]) ||
      flags.replace ||
      flags.cookie ||
      flags.possibleSessions !== undefined)
  ) {
    throw new Error('--undo copies the keys that the server keeps: give no other flag than --yes')
  }
  assertManagesServices('use raftcached client import --from-memcached instead')
  if (flags.applyAddresses) return applyAddresses(createRun())
  const cookie = flags.cookie ? await readCookie() : undefined
  await withSignalsDeferred({ asks: !flags.yes }, (run) =>
    flags.undo ? undoTakeover(run) : takeOver(run, { ...flags, cookie }),
  )
}
