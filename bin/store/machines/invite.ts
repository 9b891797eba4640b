/** `raftcached invite`: prints the token of this machine's cluster. */
import type { Command } from 'commander'
import { STANDALONE } from '../../../src/options/defaults.ts'
import { parseServer } from '../../../src/options/values.ts'
import type { Invitation, TokenFile } from '../../../src/procedures/invite.ts'
import { inviteMachines, inviteWithoutService } from '../../../src/procedures/invite.ts'
import { encodeToken } from '../../../src/protocol/cluster/token.ts'
import {
  type GivenAddress,
  parsePeerAddress,
} from '../../../src/server/discovery/token/peer-address.ts'
import {
  addCredentialFlags,
  type ClusterFlags,
  clusterOf,
  readCredentials,
} from '../../lib/cluster-flags.ts'
import { readTokenFile, writeTokenFile } from '../../lib/credentials/key-file.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { printProgress } from '../../lib/output.ts'
import {
  assertManagesServices,
  createRun,
  readUsers,
  withSignalsDeferred,
} from '../../lib/terminal-operator.ts'
import { refuseServerWithoutCluster } from './server-flag.ts'

interface InviteFlags extends ClusterFlags {
  readonly address?: GivenAddress
  readonly cluster?: string
}

export function register(program: Command): void {
  const command = program
    .command('invite')
    .description('print the token with which other machines join this server')
    .option(
      '--address <host[:port]>',
      'where the other machines reach this one (default: its private address, port 6001)',
      parsePeerAddress,
    )
    .option(
      '--cluster <path>',
      "without systemd: the server's token file, which the first run creates",
    )
    .option(
      '--server <host:port>',
      'with --cluster: the server (default: 127.0.0.1:11211)',
      parseServer,
    )
  addCredentialFlags(command)
    .addHelpText(
      'after',
      `
The first run restarts the server, which then opens one more port, for TCP and UDP. Later runs, on
any member, only print a current token, unless --address moves the member.
The token is a secret: its holder can read every item.

Examples:
  sudo raftcached invite
  raftcached invite --cluster cluster.token`,
    )
    .action(async (flags: InviteFlags) => {
      refuseServerWithoutCluster(command)
      const { token, summary } = await invite(flags)
      printProgress('This is the token. Keep it secret, because it gives access to all keys:')
      // Only the token goes to standard output.
      process.stdout.write(`${encodeToken(token)}\n`)
      for (const line of summary.split('\n')) printProgress(line)
    })
}

async function invite(flags: InviteFlags): Promise<Invitation> {
  const { cluster: path, address } = flags
  if (path === undefined) {
    assertManagesServices('add --cluster FILE, and restart the server with the same flag')
    const security = await readCredentials(io.disk, flags)
    return withSignalsDeferred({ security, print: printProgress }, (run) =>
      inviteMachines(run, { address, readUsers }),
    )
  }
  const file: TokenFile = {
    path,
    read: () => readTokenFile(io.disk, path, printWarning),
    save: (token) => writeTokenFile(io.disk, path, token),
  }
  return inviteWithoutService(
    createRun(),
    await clusterOf(io, { server: STANDALONE, ...flags }),
    file,
    address ?? {},
  )
}
