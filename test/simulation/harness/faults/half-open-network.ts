/** Firewalls and paths that let a part of the traffic pass. */
import { PEER_PORT } from '../clusters/processes.ts'
import { PORT_FAULTS } from '../environment/network.ts'
import type { Fault } from './context.ts'

/** The streams of one server, or of all, are dropped for good. New streams work. */
export const forgetStreams: Fault = ({ world, network, servers }) => {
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
export const blockPeerPort: Fault = ({ world, network, servers, later }) => {
  const leaders = servers.filter(({ replica }) => replica?.raft.role === 'leader')
  const to = world.pick(leaders.length > 0 && world.chance(0.7) ? leaders : servers)
  const sources = world.chance(0.6) ? servers : [world.pick(servers)]
  const links = sources.map(({ host }) => `${host.name}>${to.host.name}:${PEER_PORT}`)
  const fault = world.pick(PORT_FAULTS)
  for (const link of links) network.portFaults.set(link, fault)
  later(
    () => {
      for (const link of links) network.portFaults.delete(link)
    },
    world.between(1_000, 8_000),
  )
  return true
}
