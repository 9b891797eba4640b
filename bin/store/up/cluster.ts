/**
 * `raftcached up`: runs a local cluster in the foreground, with a process for each member.
 *
 * Members stop when their IPC channel to this process closes, however this process exits. Each has
 * its own process group, so that Ctrl-C reaches only this process, which stops them gracefully.
 *
 * On a terminal their logs go to files, and the screen shows important events. Otherwise they log
 * to this process's standard error.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { observe } from '../../../src/admin/observe.ts'
import { overviewOf } from '../../../src/admin/overview.ts'
import { isAdvisory } from '../../../src/admin/problems.ts'
import { describeStatus } from '../../../src/admin/status-screen.ts'
import type { Io } from '../../../src/io/io.ts'
import { DEFAULT_RULES } from '../../../src/options/defaults.ts'
import type { CommandOption, UpOptions } from '../../../src/options/table.ts'
import { optionsOf } from '../../../src/options/table.ts'
import { type ClusterStatus, describeUnusedData } from '../../../src/protocol/cluster/status.ts'
import { requiresLogin } from '../../../src/server/service/admission.ts'
import { type ClusterFlags, clusterWith, readCredentials } from '../../lib/cluster-flags.ts'
import { watchKeys, watchTls } from '../../lib/credentials/security.ts'
import { argumentsOf, type FlagValues, forkMember } from '../../lib/fork-member.ts'
import { LossyOutput } from '../../lib/lossy-output.ts'
import { proxyArguments } from '../../lib/proxy-process.ts'
import { reportReady } from '../../lib/service-manager.ts'
import { exit, onStopSignal } from '../../lib/signals.ts'
import { type ChildOptions, Supervisor } from '../../lib/supervisor.ts'
import { chooseOptionalPorts, type OptionalPorts } from './page-address.ts'
import { portsOf, type ServerPorts, unusedDataPorts } from './server-ports.ts'
import { shardLayoutOf, votersMaxOf } from './shard-plan.ts'
import type { TerminalView } from './terminal-view.ts'
import {
  describeLayout,
  describeMembers,
  describeStartup,
  examples,
  greeting,
  localHostOf,
} from './text.ts'

/** The members log their own warnings about their files. */
const QUIET = { info: () => {}, warn: () => {}, error: () => {} }
const READY_MS = 30_000
/** The interval between progress lines during startup. */
const PROGRESS_MS = 5_000
/** The interval between status checks once the cluster is ready. */
const POLL_MS = 1_000

export { MEMBER_NODE_FLAGS } from '../../lib/fork-member.ts'

export async function up(
  plain: Io,
  command: string,
  flags: UpOptions & ServerPorts,
): Promise<void> {
  const optional = await chooseOptionalPorts(flags)
  const options = { ...flags, ...optional.flags }
  shardLayoutOf(options) // validates the flags before anything is created
  await watchKeys(plain, QUIET, options)
  const { io } = await watchTls(plain, QUIET, options)
  await io.disk.makeDirectory(options.data)
  await assertMayServe(io, options)
  const output = new LossyOutput(1, (lost) =>
    print(`lines dropped because the output was blocked: ${lost}`),
  )
  const print = (text: string) => output.write(`${text}\n`)
  const view = isatty(1) && isatty(2) ? await createView(io, options, print) : null
  if (!view) for (const line of describeLayout(options)) print(line)
  const unused = await unusedDataPorts(io.disk, options)
  if (unused.length > 0) print(`Note: ${describeUnusedData(unused)}.`)
  const { promise: ended, resolve: end } = Promise.withResolvers<void>()
  const stop = () => void supervisor.stop().then(end)
  const proxy = { isOptional: flags.proxy === undefined, hasHttp: optional.hasProxyHttp }
  const supervisor = new Supervisor(membersOf(options, unused, proxy), {
    io,
    fork(args, name) {
      const child = forkMember(command, args, view !== null)
      return view?.follow(name, child) ?? child
    },
    say: (text) => (view ? view.events.reportProblem(text) : print(text)),
    restart: options.restart !== false,
    onFailure() {
      process.exitCode = 1
      stop()
    },
  })
  onStopSignal(stop)
  supervisor.start()
  await awaitReady(io, supervisor, options, print, view, optional)
  if (view) void watch(io, supervisor, options, view)
  await ended
  await view?.end()
  exit()
}

/** The servers would start, but refuse every client. */
async function assertMayServe({ disk }: Io, options: UpOptions & ServerPorts): Promise<void> {
  if (options.authFile !== undefined || options.allowAnonymous) return
  for (const port of portsOf(options)) {
    // A new server has no directory yet.
    if (!(await requiresLogin(disk, `${options.data}/srv-${port}`).catch(() => false))) continue
    throw new Error(
      `the data in ${options.data} requires a login: add --auth-file, or --allow-anonymous to accept clients without a login`,
    )
  }
}

async function createView(
  { clock }: Io,
  options: UpOptions,
  print: (text: string) => void,
): Promise<TerminalView> {
  // loaded only here, so that other commands start faster
  const { TerminalView } = await import('./terminal-view.ts')
  print(greeting(options))
  return new TerminalView(clock, options.data, print)
}

/** Waits until the cluster is complete, or for `READY_MS`, and then prints its state. */
async function awaitReady(
  io: Io,
  supervisor: Supervisor,
  options: UpOptions,
  print: (text: string) => void,
  view: TerminalView | null,
  { pagePort, notes }: OptionalPorts,
): Promise<void> {
  const mayLogIn = await readCredentials(io.disk, loginFlags(options)).then(
    () => true,
    () => false,
  )
  const describe = view ? describeMembers : describeStatus
  const startedMs = io.clock.monotonicMs()
  let printedMs = startedMs
  // Until the members have started, the other program may be this very cluster, in another terminal.
  const unprintedNotes = [...notes]
  let failure = ''
  const onFailure = (error: Error) => {
    failure = error.message
  }
  while (!supervisor.isStopping) {
    const { isStarted } = supervisor
    if (isStarted) for (const note of unprintedNotes.splice(0)) print(note)
    const status = isStarted ? await askBalancer(io, options, onFailure) : null
    if (supervisor.isStopping) return
    if (status && isComplete(status, options)) {
      supervisor.becomeReady()
      reportReady()
      view?.events.becomeReady()
      const verdict = view ? 'The cluster is ready.' : ''
      return print(
        `${verdict}\n${describe(status)}\n${examples(options, view !== null, mayLogIn, pagePort)}`,
      )
    }
    const nowMs = io.clock.monotonicMs()
    if (nowMs - startedMs > READY_MS) {
      supervisor.becomeReady()
      reportReady()
      view?.events.becomeReady(false)
      const rest = view ? `\n${examples(options, true, mayLogIn, pagePort)}` : ''
      if (status) return print(`The cluster is not ready yet.\n\n${describe(status)}${rest}`)
      return print(isStarted ? failure : 'The servers are still starting.')
    }
    if (view && nowMs - printedMs > PROGRESS_MS) {
      printedMs = nowMs
      view.say((!status && failure) || describeStartup(isStarted, status, options))
    }
    await delay(100)
  }
}

/** Polls the cluster's status and passes it to the view, until shutdown. */
async function watch(
  io: Io,
  supervisor: Supervisor,
  options: UpOptions,
  { events }: TerminalView,
): Promise<void> {
  while (!supervisor.isStopping) {
    const status = await askBalancer(io, options)
    const isWell = events.hasProblem && status !== null && (await isHealthy(io, status, options))
    if (!supervisor.isStopping) events.handleStatus(status, isWell)
    await delay(POLL_MS)
  }
}

/** Whether the cluster is complete, and `raftcached status` would show no problem. */
async function isHealthy(io: Io, status: ClusterStatus, options: UpOptions): Promise<boolean> {
  if (!isComplete(status, options)) return false
  const flags = loginFlags(options)
  // If the auth file has only hashes, this process can't log in to fetch the servers' statistics.
  const wayIn = await readCredentials(io.disk, flags).catch(() => null)
  const cluster = clusterWith(io, flags, wayIn ?? { login: null, tls: null })
  const observation = await observe(cluster).catch(() => null)
  if (observation === null) return false
  return overviewOf(observation).problems.every(
    (each) => isAdvisory(each) || (!wayIn && each.kind === 'figures'),
  )
}

function loginFlags({ cip, lbcport, authFile }: UpOptions): ClusterFlags {
  return { lbip: localHostOf(cip), lbport: lbcport, ...(authFile ? { authFile } : {}) }
}

function askBalancer(
  io: Io,
  { cip, lbcport }: UpOptions,
  onFailure = (_: Error) => {},
): Promise<ClusterStatus | null> {
  return fetchStatus(io, [{ host: localHostOf(cip), port: lbcport }]).catch((error) => {
    onFailure(error)
    return null
  })
}

/** @param proxy If it is optional, the cluster runs even if another process takes its port. */
function membersOf(
  options: UpOptions,
  unusedPorts: readonly number[],
  proxy: { readonly isOptional: boolean; readonly hasHttp: boolean },
): ChildOptions[] {
  const { data, cip, cport, sport, lbcport, lbsport, memoryLimit, diskReserve } = options
  const { maxConnections, clientMemory, idleTimeout, verbose, socket } = options
  const { hport, lbhport = hport === 0 ? 0 : undefined } = options
  const { shards, copies } = shardLayoutOf(options)
  const member = (name: string, command: string, flags: FlagValues): ChildOptions => {
    const all = { cip, ...flags, data: `${data}/${name}` }
    return { name, args: [command, ...argumentsOf(all)] }
  }
  const balancer = member(`lb-${lbcport}`, 'addlb', {
    ...inherited(
      options,
      optionsOf('addlb').filter(({ group }) => group === 'security'),
    ),
    cport: lbcport,
    sport: lbsport,
    hport: lbhport,
    singleCopy: copies === 1,
    // Passed only if it was requested, because the load balancer warns when it has no effect.
    shards: (options.shards ?? options.copies) && shards,
    unusedDataPorts: unusedPorts.join() || null,
  })
  const offsets = portsOf(options).map((port) => port - cport)
  const rest = offsets.map((k) =>
    member(`srv-${cport + k}`, 'addsrv', {
      ...inherited(options, optionsOf('addsrv')),
      cport: cport + k,
      sport: sport + k,
      lbport: lbsport,
      hport: hport && hport + k,
      maxVoters: votersMaxOf(options),
      // A client that is given 0.0.0.0 uses the host that it asked.
      advertiseCip: options.advertiseCip ?? cip,
      memoryLimit: memoryLimit && `${memoryLimit}b`,
      diskReserve: diskReserve && `${diskReserve}b`,
      socket: socket && (k === 0 ? socket : `${socket}.${k + 1}`),
      socketMode: socket && options.socketMode.toString(8),
    }),
  )
  if (options.proxy) {
    const limits = argumentsOf({ maxConnections, idleTimeout, clientMemory, verbose })
    const advertised = argumentsOf({ advertiseCip: options.advertiseCip })
    const http = proxy.hasHttp ? {} : { hport: 0 }
    const args = [
      ...proxyArguments({ ...options, ...http, cport: lbcport }),
      ...limits,
      ...advertised,
    ]
    rest.push({
      name: `proxy-${options.proxy}`,
      args,
      isOptional: proxy.isOptional,
      isWatched: true,
    })
  }
  // A load balancer waits before it bootstraps a cluster. Starting it first overlaps that delay
  // with the servers' startup, and not with their first requests.
  return [balancer, ...rest.map((server) => ({ ...server, after: balancer.name }))]
}

/** The values of the options that a member shares with `raftcached up`. */
function inherited(flags: FlagValues, options: readonly CommandOption[]): FlagValues {
  return Object.fromEntries(options.map(({ name }) => [name, flags[name]]))
}

/** @returns whether all servers are alive, and each shard has its intended number of voters. */
export function isComplete(
  status: ClusterStatus,
  options: ServerPorts & Pick<UpOptions, 'copies'>,
): boolean {
  const ports = portsOf(options)
  const ours = status.members.filter((member) => member.alive && ports.includes(member.cport))
  if (status.whyNoLeader !== null || ours.length < ports.length) return false
  const votersMax = status.isSingle ? 1 : (votersMaxOf(options) ?? DEFAULT_RULES.votersMax)
  // Existing data may have a different shard count than was requested.
  const shards = status.shards?.map(({ members }) => members) ?? [ours.map(({ id }) => id)]
  return shards.every((ids) => {
    const members = ours.filter(({ id }) => ids.includes(id))
    const voterCount = members.filter(({ voter }) => voter).length
    return voterCount >= Math.min(members.length, votersMax)
  })
}
