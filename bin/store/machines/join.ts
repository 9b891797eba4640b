/** `raftcached join`: makes this machine's service a member of a token cluster; see docs/internals/design/token-clusters.md. */
import type { Command } from 'commander'
import { joinCluster } from '../../../src/procedures/join.ts'
import { parseToken } from '../../../src/protocol/cluster/token.ts'
import {
  type GivenAddress,
  parsePeerAddress,
} from '../../../src/server/discovery/token/peer-address.ts'
import { addCredentialFlags, type ClusterFlags, readCredentials } from '../../lib/cluster-flags.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import {
  assertManagesServices,
  readUsers,
  withSignalsDeferred,
} from '../../lib/terminal-operator.ts'
import { readTokenInput } from './token-input.ts'

interface JoinFlags extends ClusterFlags {
  readonly address?: GivenAddress
}

export function register(program: Command): void {
  const command = program
    .command('join [token]')
    .description('add this machine to a cluster, with the sessions of its memcached or server')
    .option(
      '--address <host[:port]>',
      'where the other machines reach this one (default: the address that leads to them, port 6001)',
      parsePeerAddress,
    )
  addCredentialFlags(command)
    .addHelpText(
      'after',
      `
Get the token from raftcached invite on a member, and paste it when asked, or give it on standard
input. As an argument, it is visible to all local users, and stays in the log of sudo.
The command first tests the network and the settings, and changes nothing if a test fails. If it is
interrupted, run it again. Without systemd, use raftcached serve --cluster instead.

Examples:
  sudo raftcached join
  ssh web1 sudo raftcached invite | sudo raftcached join`,
    )
    .action(async (text: string | undefined, flags: JoinFlags) => {
      const token =
        text === undefined || text === '-'
          ? await readTokenInput(process.stdin, printWarning)
          : parseToken(text)
      assertManagesServices('save the token in a file, and run raftcached serve --cluster FILE')
      const security = await readCredentials(io.disk, flags)
      await withSignalsDeferred({ security, asks: process.stdin.isTTY }, (run) =>
        joinCluster(run, { token, address: flags.address, readUsers }),
      )
    })
}
