/** Starts the real server for a unit, as bin/store/serve does, but without HTTP, TLS and logins. */
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import { parseKeyFile, parseTokenFile } from '../../../../src/auth/key-lines.ts'
import type { Address, Io } from '../../../../src/io/io.ts'
import type { Logger } from '../../../../src/io/logger.ts'
import { socketAddress } from '../../../../src/io/unix-address.ts'
import { parseConfigFile } from '../../../../src/options/config-file.ts'
import { tcpAddresses } from '../../../../src/options/memcached.ts'
import { parseServeOptions } from '../../../../src/options/parser.ts'
import { defaultsOf, type ServeFlags } from '../../../../src/options/table.ts'
import { CONFIG_FILE, DATA_DIRECTORY } from '../../../../src/procedures/names.ts'
import { retryJoinCheck } from '../../../../src/server/discovery/token/await-admission.ts'
import { identityIn } from '../../../../src/server/log/identity.ts'
import { SettingError, SupersededError } from '../../../../src/server/setting-error.ts'
import {
  peerRole,
  type ServerRole,
  type ServerSetup,
  standaloneRole,
  startOptionsOf,
  startServer,
} from '../../../../src/server/start.ts'
import type { ModelProcess } from './process.ts'
import type { Launch } from './service-manager.ts'

const INVALID_SETTING = 78
const KEY_POLL_MS = 1_000

export async function runServeProgram(launch: Launch): Promise<() => void> {
  const { process, unit } = launch
  const { world, ip } = process.machine
  const log = (_: object, message: string): void => world.trace(ip, () => `${unit}: ${message}`)
  const onFailure = (error: Error): void => {
    log({}, error.message)
    const isFinal = error instanceof SettingError || error instanceof SupersededError
    process.exit(isFinal ? INVALID_SETTING : 1)
  }
  return serve(launch, { info: log, warn: log, error: log }, onFailure).catch((error) => {
    onFailure(error)
    throw error
  })
}

async function serve(
  launch: Launch,
  logger: Logger,
  onFailure: (error: Error) => void,
): Promise<() => void> {
  const { process, variables } = launch
  const given = givenOptionsOf(launch)
  // A reserve file would only cost CPU time.
  const flags = { ...defaultsOf('serve'), diskReserve: 0, ...given }
  const listen = tcpAddresses(flags)
  const client = listen[0] ?? socketAddress(flags.socket ?? '')
  const inherited = variables.LISTEN_FDS === '0' ? null : launch.socket
  const { network } = process.io
  const io: Io = {
    ...process.io,
    network: {
      ...network,
      listen: async (local, onStream, ...rest) =>
        inherited && local.port === client.port
          ? inherited.acceptIn(process, onStream)
          : network.listen(local, onStream, ...rest),
    },
  }
  const role = given.cluster
    ? await memberRole(process, given.cluster, given, client, logger)
    : standaloneRole(client, given)
  let stop = (): void => process.exit()
  const setup: ServerSetup = {
    ...role,
    ...(flags.socket ? { socket: { path: flags.socket, mode: flags.socketMode } } : {}),
    io,
    logger,
    version: 'simulated',
    directory: DATA_DIRECTORY,
    client,
    listen,
    areSocketsKept: inherited !== null,
    onLeave: () => io.timers.soon(() => stop()),
    onFailure,
  }
  const server = await startServer(flags, setup, (created) =>
    process.machine.server.observe(process, created, role.keys),
  )
  stop = () => {
    if (!server.isStopped) server.stop().then(() => process.exit(), onFailure)
  }
  return stop
}

function givenOptionsOf({ process, variables, command }: Launch): Partial<ServeFlags> {
  try {
    const config = parseConfigFile(
      process.machine.files.disk.bytes(CONFIG_FILE),
      CONFIG_FILE,
      () => {},
    )
    return { ...config, ...parseServeOptions(variables, command) }
  } catch (error) {
    throw new SettingError(String(error))
  }
}

/** A server without data waits until its cluster is reachable. */
async function memberRole(
  { io, machine }: ModelProcess,
  path: string,
  given: Partial<ServeFlags>,
  client: Address,
  logger: Logger,
): Promise<ServerRole> {
  const bytes = await io.disk.readFile(path)
  if (!bytes) throw new SettingError(`${path} does not exist`)
  const token = parseTokenFile(bytes, path)
  const keys = new ClusterKeys(parseKeyFile(bytes, path))
  const watchKeys = (known: Buffer): void => {
    io.timers.after(KEY_POLL_MS, async () => {
      const current = (await io.disk.readFile(path)) ?? known
      if (!current.equals(known)) keys.replace(parseKeyFile(current, path))
      watchKeys(current)
    })
  }
  watchKeys(bytes)
  const identity = await identityIn(io.disk, DATA_DIRECTORY)
  const network = machine.networkOf(io)
  const role = await peerRole({ network, directory: DATA_DIRECTORY, given, token, keys })
  if (!identity?.clusterId) {
    const settings = {
      memoryBytes: given.memoryLimit ?? 0,
      memorySource: CONFIG_FILE,
      users: undefined,
    }
    await retryJoinCheck({ io, ...role, ...settings }, logger)
  }
  return {
    ...role,
    readToken: async () => parseTokenFile((await io.disk.readFile(path)) ?? bytes, path),
    joinsAsCopy: given.joinAsCopy,
    isOnlyAddress: true,
    startOptions: startOptionsOf(given),
    advertiseCip: client.host,
    balancers: [],
  }
}
