/** `raftcached join`: makes this machine's service a member of a token cluster; see docs/internals/token-clusters.md. */
import { chmodSync, existsSync } from 'node:fs'
import type { Command } from 'commander'
import { explain } from '../../../src/admin/explain.ts'
import {
  accessByKey,
  awaitSettled,
  describeTolerance,
  tokenOf,
} from '../../../src/admin/machines.ts'
import { ClusterKeys, keyOf } from '../../../src/auth/cluster-keys.ts'
import { Users } from '../../../src/auth/users.ts'
import { addressText, sleep } from '../../../src/io/io.ts'
import { defaultsOf } from '../../../src/options/table.ts'
import { originOf } from '../../../src/protocol/cluster/cluster-id.ts'
import { parseToken, type Token } from '../../../src/protocol/cluster/token.ts'
import type { MemberFacts } from '../../../src/protocol/cluster/tunnel.ts'
import { identityIn } from '../../../src/server/log/identity.ts'
import {
  REMOVED_MARKER,
  SET_ASIDE_MARKER,
  SET_ASIDE_PREFIX,
  whySuperseded,
} from '../../../src/server/token/directory.ts'
import { checkJoin } from '../../../src/server/token/join-checks.ts'
import { addCredentialFlags, type ClusterFlags, readCredentials } from '../../lib/cluster-flags.ts'
import { readAuthFile } from '../../lib/credentials/auth-file.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import {
  addressToBind,
  type GivenAddress,
  memberAddress,
  parsePeerAddress,
} from '../../lib/peer-address.ts'
import { serviceOverrides } from '../takeover/environment.ts'
import { ENVIRONMENT_FILE, readText, writeText } from '../takeover/files.ts'
import { CONFIG_FILE, type MemcachedConfig } from '../takeover/memcached.ts'
import { DATA_DIRECTORY, STAGED_SOCKET } from '../takeover/store.ts'
import {
  assertInstalled,
  isActive,
  isTakenOver,
  MEMCACHED,
  propertyOf,
  restartService,
  SERVICE,
  SOCKET,
  stopAlone,
  syncUnits,
  systemctl,
} from '../takeover/systemd.ts'
import { assertManagesServices, say, sayLines, Takeover } from '../takeover/takeover.ts'
import { arriveEmpty, arriveFromMemcached, arriveFromServer, forgetCopy } from './arrival.ts'
import {
  COPIED_FROM_FILE,
  enterCluster,
  saveToken,
  serviceOptions,
  serviceToken,
} from './service.ts'
import { readTokenInput } from './token-input.ts'

/** The cluster's settings replace these. */
const OWN_SETTINGS = ['keep', 'except', 'evict', 'cacheMode', 'whenFull'] as const
/** How long the server may take to find its cluster. */
const START_MS = 60_000
const PROGRESS_MS = 2_000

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
Get the token from raftcached invite on a member. Without the argument, or with -, it is read from
standard input, which keeps it out of the shell's history and the log of sudo.
The command first tests the network and the settings, and changes nothing if a test fails. If it is
interrupted, run it again. Without systemd, use raftcached serve --cluster instead.

Examples:
  sudo raftcached join TOKEN
  ssh web1 sudo raftcached invite | sudo raftcached join`,
    )
    .action(async (text: string | undefined, flags: JoinFlags) => {
      const token =
        text === undefined || text === '-'
          ? await readTokenInput(process.stdin, printWarning)
          : parseToken(text)
      assertManagesServices('save the token in a file, and run raftcached serve --cluster FILE')
      await Takeover.run(true, (takeover) => join(takeover, token, flags))
    })
}

async function join(takeover: Takeover, token: Token, flags: JoinFlags): Promise<void> {
  await assertInstalled()
  const options = await serviceOptions()
  const known = await serviceToken()
  if (options.join)
    throw new Error('this server belongs to a cluster with a load balancer: remove it there first')
  if (known && known.cluster !== token.cluster) {
    throw new Error(
      'this machine is in another cluster, as after its own raftcached invite: run raftcached leave here, and then join again',
    )
  }
  // An interrupted join may have left the server on its private socket.
  if (existsSync(STAGED_SOCKET) && (await isActive(SERVICE))) await restartService().catch(() => {})
  const dataCluster = (await identityIn(io.disk, DATA_DIRECTORY))?.clusterId ?? null
  const isOurs = dataCluster !== null && originOf(dataCluster) === token.cluster
  if (known && isOurs && (await isActive(SERVICE))) {
    return finish(takeover, { ...token, key: known.key }, 'This machine is already a member.')
  }
  // A server that waits for its cluster holds the peer port.
  if (known) for (const unit of [SOCKET, SERVICE]) await stopAlone(unit)

  const given = flags.address ?? options
  const leader = await check(token, given, options).catch(async (error) => {
    if (known && (await isTakenOver())) await systemctl('start', '--no-block', SERVICE)
    throw error
  })
  const current = { ...token, members: leader.members }
  const mayResume =
    known &&
    dataCluster === leader.cluster &&
    !existsSync(`${DATA_DIRECTORY}/${REMOVED_MARKER}`) &&
    (await whySuperseded(io.disk, DATA_DIRECTORY)) === null
  const enter = async (): Promise<void> => {
    await enterCluster(current, given, OWN_SETTINGS)
    if (!mayResume && existsSync(`${DATA_DIRECTORY}/identity`)) await setDataAside()
  }
  const runsMemcached = !(await isTakenOver()) && (await isActive(MEMCACHED))
  const members = leader.members.toSorted(
    (a, b) => Number(b.id === leader.server) - Number(a.id === leader.server),
  )
  const arrival = {
    takeover,
    enter,
    cluster: accessByKey(io, keyOf(token.key), members),
    clusterId: token.cluster,
    // A copy of the cluster's own sessions would undo the logouts since then.
    mayCopy: readText(COPIED_FROM_FILE) !== token.cluster && (runsMemcached || !isOurs),
  }
  takeover.assertNotInterrupted()
  if (runsMemcached) await arriveFromMemcached(arrival)
  else if (await isActive(SOCKET))
    await arriveFromServer(arrival, await readCredentials(io.disk, flags))
  else await arriveEmpty(arrival)
  await awaitStart(takeover)
  await finish(takeover, current, 'This machine has joined the cluster.')
}

async function check(
  token: Token,
  given: GivenAddress,
  options: MemcachedConfig,
): Promise<MemberFacts> {
  const { memoryLimit: memoryBytes, authFile } = { ...defaultsOf('serve'), ...options }
  const address = await memberAddress(given, token)
  const memorySource =
    (await serviceOverrides()).memoryLimit === undefined
      ? CONFIG_FILE
      : `RAFTCACHED_MEMORY_LIMIT of ${ENVIRONMENT_FILE}`
  const users =
    authFile === undefined ? undefined : new Users(await readAuthFile(io.disk, authFile))
  const peer = await addressToBind(address)
  say(`Testing TCP, UDP, the key, the version and the memory limit, as ${addressText(address)}`)
  const keys = new ClusterKeys([token.key])
  const leader = await checkJoin({
    io,
    token,
    keys,
    peer,
    sip: address.host,
    memoryBytes,
    memorySource,
    users,
  }).catch((error) => {
    const why =
      error.code === 'EADDRINUSE'
        ? `port ${peer.port} is in use: choose another with --address HOST:PORT`
        : explain(error)
    throw new Error(`${why}; nothing was changed`)
  })
  if (memoryBytes > (leader.memoryBytes ?? memoryBytes)) {
    printWarning(
      "this machine's -m is larger than the leader's, and applies to every member while it leads: give all the same -m",
    )
  }
  return leader
}

/** The server moves the data itself, because socket activation may start it at any moment. */
async function setDataAside(): Promise<void> {
  const marker = `${DATA_DIRECTORY}/${SET_ASIDE_MARKER}`
  const name =
    readText(marker) ?? `${SET_ASIDE_PREFIX}${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}`
  const isSuperseded = (await whySuperseded(io.disk, DATA_DIRECTORY)) !== null
  await writeText(marker, name)
  chmodSync(marker, 0o644)
  const worth = isSuperseded ? 'may have writes that the cluster lacks' : 'can be deleted'
  say(`The earlier data moves to ${DATA_DIRECTORY}/${name}, and ${worth}.`)
}

async function awaitStart(takeover: Takeover): Promise<void> {
  say('Starting the server as a member')
  await systemctl('start', '--no-block', SERVICE)
  await syncUnits()
  const endMs = io.clock.monotonicMs() + START_MS
  for (let state = ''; state !== 'active'; state = await propertyOf(SERVICE, 'ActiveState')) {
    if (state === 'failed' || io.clock.monotonicMs() > endMs) {
      throw new Error(
        `the server has not started: see journalctl --unit ${SERVICE}, and run the command again`,
      )
    }
    takeover.assertNotInterrupted()
    await sleep(io.timers, 100)
  }
}

async function finish(takeover: Takeover, token: Token, outcome: string): Promise<void> {
  const id = (await identityIn(io.disk, DATA_DIRECTORY))?.serverId ?? ''
  let nextMs = 0
  const show = (line: string): void => {
    if (takeover.signal.aborted)
      throw new Error('interrupted, but the server goes on joining: run the same command to resume')
    if (line.startsWith('copying') && io.clock.monotonicMs() < nextMs) return
    nextMs = io.clock.monotonicMs() + PROGRESS_MS
    say(`  ${line}`)
  }
  const status = await awaitSettled(accessByKey(io, keyOf(token.key), token.members), id, show)
  await saveToken(tokenOf(status, token.key))
  await writeText(COPIED_FROM_FILE, null)
  forgetCopy()
  sayLines(`${outcome}\n${describeTolerance(status)}`)
}
