/** Faults of links, packets, streams, firewalls and names. */
import { PEER_PORT, type Process } from '../../clusters/processes.ts'
import { PORT_FAULTS, type Weather } from '../../environment/network.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { slowDown } from './disks.ts'
import { lastingMs, othersThan, type Strike, strikeOne } from './targets.ts'

/** A process, or the name of a host. */
type End = Process | string

/** Names the links from each sender to each receiver. */
export function oneWay(senders: readonly End[], receivers: readonly End[]): string[] {
  const nameOf = (end: End): string => (typeof end === 'string' ? end : end.host.name)
  return senders.flatMap((from) => receivers.map((to) => `${nameOf(from)}>${nameOf(to)}`))
}

export function bothWays(left: readonly End[], right: readonly End[]): string[] {
  return [...oneWay(left, right), ...oneWay(right, left)]
}

export function cut(
  context: FaultContext,
  links: readonly string[],
  lastsMs = lastingMs(context),
): void {
  const { cuts } = context.network
  for (const link of links) cuts.add(link)
  context.endAfter(lastsMs, () => {
    for (const link of links) cuts.delete(link)
  })
}

/** A complete partition, or a partition that spares some pairs. */
export const partition: FaultAction = (context) => {
  const { world, servers, balancers, clientHosts } = context
  const ends = world.shuffle([...servers, ...balancers, ...clientHosts])
  const size = world.integer(1, ends.length - 1)
  const sparedRatio = world.chance(0.5) ? 0 : world.between(0.1, 0.5)
  const links = ends.slice(0, size).flatMap((end) => {
    const unreachable = ends.slice(size).filter(() => !world.chance(sparedRatio))
    return bothWays([end], unreachable)
  })
  cut(context, links)
  return links.length > 0
}

/** Cuts a server off from its peers. Clients still reach the server. */
export const isolate: Strike = (context, server) => {
  const { world, network } = context
  if (world.chance(0.3)) slowDown(context, server)
  cut(context, bothWays([server], othersThan(context, server)))
  // Sometimes reset the connections, as a switch may do for an unreachable host.
  if (world.chance(0.7)) return
  const streams = [...network.streams].filter(({ host }) => host === server.host)
  for (const stream of streams) network.breakStream(stream)
}

export const cutOneWay: FaultAction = (context) => {
  const { world, servers } = context
  const server = world.pick(servers)
  const others = othersThan(context, server).filter(() => world.chance(0.6))
  cut(context, world.chance(0.5) ? oneWay([server], others) : oneWay(others, [server]))
  return others.length > 0
}

export const deafen: Strike = (context, server) =>
  cut(context, oneWay(othersThan(context, server), [server]))

/** Cuts one direction between two servers, or between a server and a client. */
export const cutLink: FaultAction = (context) => {
  const { world, servers, clientHosts } = context
  const server = world.pick(servers)
  const links = bothWays([server], [...othersThan(context, server), ...clientHosts])
  return strikeOne(context, links, (_, link) => cut(context, [link]))
}

export const thinLink: FaultAction = (context) => {
  const { world, network, servers, clientHosts } = context
  const name = world.pick([...servers.map(({ host }) => host.name), ...clientHosts])
  if (network.thinTo.has(name)) return false
  network.thinTo.set(name, world.between(10, 1_000))
  context.endAfter(lastingMs(context), () => network.thinTo.delete(name))
  return true
}

export const losePackets: FaultAction = (context) => worsen(context, 'lossRatio', 0.02, 0.4)

export const doublePackets: FaultAction = (context) => worsen(context, 'doubleRatio', 0.05, 0.5)

export const delayVotes: FaultAction = (context) => worsen(context, 'voteDelayMs', 10, 1_000)

export const delayPackets: FaultAction = (context) => {
  context.network.weather.spikeMs = context.world.between(20, 1_500)
  return worsen(context, 'spikeRatio', 0.05, 0.4)
}

function worsen(context: FaultContext, what: keyof Weather, low: number, high: number): boolean {
  const { weather } = context.network
  weather[what] = context.world.between(low, high)
  context.endAfter(lastingMs(context), () => {
    weather[what] = 0
  })
  return true
}

export const breakStream: FaultAction = (context) =>
  strikeOne(context, [...context.network.streams], ({ network }, stream) =>
    network.breakStream(stream),
  )

export const breakManyStreams: FaultAction = ({ world, network }) => {
  const streams = [...network.streams].filter(() => world.chance(0.5))
  for (const stream of streams) network.breakStream(stream)
  return streams.length > 0
}

export const breakClientStreams: FaultAction = ({ world, network, clientHosts }) => {
  const streams = [...network.streams].filter(
    ({ host }) => clientHosts.includes(host.name) && world.chance(0.7),
  )
  for (const stream of streams) network.breakStream(stream)
  return streams.length > 0
}

/** A client gets no replies and then loses its connections, so it may send its writes again. */
export const loseReplies: FaultAction = (context) =>
  strikeOne(context, context.clientHosts, (_, client) => {
    const lastsMs = lastingMs(context)
    cut(context, oneWay(context.servers, [client]), lastsMs)
    context.endAfter(lastsMs, () => breakClientStreams(context))
  })

export const stallStream: FaultAction = (context) =>
  strikeOne(context, [...context.network.streams], (_, stream) => {
    stream.isStalled = true
    context.endAfter(lastingMs(context), () => {
      stream.isStalled = false
    })
  })

/** The streams of one server, or of all, are dropped for good. New streams work. */
export const forgetStreams: FaultAction = ({ world, network, servers }) => {
  const hosts = (world.chance(0.5) ? servers : [world.pick(servers)]).map(({ host }) => host)
  const streams = [...network.streams].filter(({ host }) => hosts.includes(host))
  const hasClients = world.chance(0.3)
  for (const stream of streams) {
    const isOfPeers = [stream, stream.peer].some((end) => end?.remote.port === PEER_PORT)
    if (isOfPeers || hasClients) stream.forget()
  }
  return streams.length > 0
}

/** Streams to a peer port, mostly a leader's, fail while datagrams pass. */
export const blockPeerPort: FaultAction = ({ world, network, servers, endAfter }) => {
  const leaders = servers.filter(({ replica }) => replica?.raft.role === 'leader')
  const to = world.pick(leaders.length > 0 && world.chance(0.7) ? leaders : servers)
  const sources = world.chance(0.6) ? servers : [world.pick(servers)]
  const links = sources.map(({ host }) => `${host.name}>${to.host.name}:${PEER_PORT}`)
  const fault = world.pick(PORT_FAULTS)
  for (const link of links) network.portFaults.set(link, fault)
  endAfter(world.between(1_000, 8_000), () => {
    for (const link of links) network.portFaults.delete(link)
  })
  return true
}

/** A DNS outage on a healthy network, during which a server sometimes changes its address. */
export const silenceNames: FaultAction = ({ world, network, servers, isStopped }) => {
  const untilMs = world.nowMs + world.between(2_000, 15_000)
  network.areNamesSilent = () => world.nowMs < untilMs && !isStopped()
  const server = world.pick(servers)
  if (world.chance(0.5) && server.host.isUp) {
    world.trace(server.host.name, () => 'moves to another address')
    network.move(server.host.name)
    server.kill(world.between(50, 1_500))
  }
  return true
}
