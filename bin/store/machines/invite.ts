import type { Command } from 'commander'
import { changeAllShards } from '../../../src/admin/ask-leader.ts'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { describeTolerance, tokenOf } from '../../../src/admin/machines.ts'
import { readStats } from '../../../src/admin/observe.ts'
import { KEY_BYTES } from '../../../src/auth/key-lines.ts'
import { askBalancers } from '../../../src/client/balancer-client.ts'
import { assertFree } from '../../../src/io/free-addresses.ts'
import { addressText } from '../../../src/io/io.ts'
import { STANDALONE } from '../../../src/options/defaults.ts'
import { parseServer } from '../../../src/options/values.ts'
import { originOf } from '../../../src/protocol/cluster/cluster-id.ts'
import { encodeToken, type Token } from '../../../src/protocol/cluster/token.ts'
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
  addressToBind,
  firstPeerAddress,
  type GivenAddress,
  parsePeerAddress,
} from '../../lib/peer-address.ts'
import { whyServiceStopped } from '../../lib/stopped-service.ts'
import { ENVIRONMENT_FILE, readText, writeText } from '../takeover/files.ts'
import { localAccess } from '../takeover/store.ts'
import { isActive, restartService, SERVICE, SOCKET, systemctl } from '../takeover/systemd.ts'
import { assertManagesServices, Takeover } from '../takeover/takeover.ts'
import { awaitLeader, memberStatus } from './departure.ts'
import { refuseServerWithoutCluster } from './server-flag.ts'
import {
  enterCluster,
  saveToken,
  serviceListener,
  serviceOptions,
  serviceToken,
  TOKEN_FILE,
} from './service.ts'

const SETTING_MS = 10_000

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
    .option('--cluster <path>', 'without systemd: also write the token to this file')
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
any member, only print a current token. The token is a secret: its holder can read every item.

Examples:
  sudo raftcached invite
  raftcached invite --cluster cluster.token`,
    )
    .action(async (flags: InviteFlags) => {
      refuseServerWithoutCluster(command)
      if (flags.cluster !== undefined) return inviteToFile(flags.cluster, flags)
      assertManagesServices('add --cluster FILE, and restart the server with the same flag')
      await Takeover.run(true, () => inviteService(flags))
    })
}

async function inviteService(flags: InviteFlags): Promise<void> {
  if (!(await isActive(SOCKET))) {
    throw new Error(
      (await whyServiceStopped(io.disk)) ??
        `${SERVICE} is not running: run raftcached takeover first, or add --cluster FILE for a server that you have started yourself`,
    )
  }
  const local = localAccess(await serviceListener(), await readCredentials(io.disk, flags))
  let token = await serviceToken()
  if (!token) {
    const given = flags.address ?? (await serviceOptions())
    const before = readText(ENVIRONMENT_FILE)
    token = await prepareFirst(local, given, null)
    await enterCluster(token, given)
      .then(restartService)
      .catch(async () => {
        await writeText(ENVIRONMENT_FILE, before)
        await writeText(TOKEN_FILE, null)
        await systemctl('start', SERVICE)
        await changeAllShards(local, 'growth off', SETTING_MS, printProgress)
        throw new Error(
          `the server cannot start as a member, and runs alone again: see journalctl --unit ${SERVICE}`,
        )
      })
  } else if (!(await fetchStatus(local.io, local.asked, 'server')).hasToken) await restartService() // an interrupted run
  await printCurrent(local, token, saveToken)
}

async function inviteToFile(path: string, flags: InviteFlags): Promise<void> {
  const local = await clusterOf(io, { server: STANDALONE, ...flags })
  const { hasToken } = await fetchStatus(local.io, local.asked, 'server')
  const known = hasToken || readText(path) ? await readTokenFile(io.disk, path, printWarning) : null
  const save = (token: Token): Promise<void> => writeTokenFile(io.disk, path, token)
  if (hasToken && known) return printCurrent(local, known, save)
  const token = await prepareFirst(local, flags.address ?? {}, known, save)
  print(
    token,
    `The cluster has 1 machine: no machine may fail.\nNext: restart this server with --cluster ${path}, and start two more with a copy of that file.`,
  )
}

/** @param known The token of an earlier run, whose key stays valid. */
async function prepareFirst(
  local: ClusterAccess,
  given: GivenAddress,
  known: Token | null,
  save?: (token: Token) => Promise<void>,
): Promise<Token> {
  const status = await fetchStatus(local.io, local.asked, 'server')
  const stats = await askBalancers(local.io, local.asked, 'stats', readStats, 'server')
  if (status.hasToken) throw new Error(`${TOKEN_FILE} is missing: copy it from another member`)
  if (stats.get('load_balancers') !== '-')
    throw new Error(
      'this cluster has a load balancer, and needs no token: add servers with raftcached addsrv',
    )
  const cluster = originOf(status.cluster ?? '')
  if (known && known.cluster !== cluster)
    throw new Error(
      'the file has the token of another cluster: choose another --cluster, or delete the file',
    )
  const address = await firstPeerAddress(given.sip ? given : (known?.members[0] ?? given))
  await assertFree([await addressToBind(address)]).catch((error) => {
    throw new Error(
      `${addressText(address)} cannot be opened (${error.code}): choose another port with --address HOST:PORT`,
    )
  })
  const members = [{ id: status.server ?? '', sip: address.host, sport: address.port }]
  const token = { cluster, key: known?.key ?? io.random.hex(KEY_BYTES), members }
  await save?.(token)
  if (stats.has('volatile_cache')) {
    // Otherwise a flush would remove the sessions from now on.
    await changeAllShards(local, 'cache-mode on', SETTING_MS, printProgress)
    printProgress(
      'The volatile cache ends: cached items are dropped at the restart, and replicated in cache mode from then on.',
    )
  }
  await changeAllShards(local, 'growth on', SETTING_MS, printProgress)
  printProgress(
    `The other machines will connect to ${addressText(address)}: allow TCP and UDP on that port between all machines.`,
  )
  return token
}

async function printCurrent(
  local: ClusterAccess,
  known: Token,
  save: (token: Token) => Promise<void>,
): Promise<void> {
  const own = await memberStatus(local, known)
  const status = await awaitLeader(local).catch(() => null)
  const token = tokenOf(status ?? own, known.key)
  // The file may be mounted read-only, and the old token still works.
  await save(token).catch(() => {})
  print(
    token,
    status
      ? describeTolerance(status)
      : 'The cluster has no leader, so no machine can join now.\nNext: run raftcached status',
  )
}

/** Only the token goes to standard output. */
function print(token: Token, summary: string): void {
  process.stdout.write(`${encodeToken(token)}\n`)
  for (const line of summary.split('\n')) printProgress(line)
}
