/**
 * Streams to the peer port of a token cluster that carry no Raft messages. The first byte names the kind; that
 * of a frame is 0. Only a holder of the cluster key can open one.
 */
import {
  isBoolean,
  isCount,
  isName,
  isPort,
  isText,
  listOf,
  orNull,
  type Shaped,
  shaped,
} from './shape.ts'
import { MEMBERS_MAX, SERVER_ADDRESS } from './status.ts'

/** Refuses a `loggedIn` tunnel. Commands match this text, so it is frozen. */
export const NO_USERS =
  'SERVER_ERROR this member has no users, unlike the member that was asked: give all the same --auth-file'

export const TUNNEL = {
  /** The client protocol follows, with all permissions. */
  admin: 'A',
  /** The same for a client of the sender. The client has to log in, if the receiver has users. */
  anonymous: 'P',
  /** The same, if the sender has users. A receiver without users would drop the client's role. */
  loggedIn: 'L',
  /** A `JoinCheck` follows, and is answered by `MemberFacts`, each as a line of JSON. */
  check: 'C',
  /** A starting member has the receiver execute its clients' requests (server/relay). */
  relay: 'R',
  /** A server with `--peers` asks for a `PeerState`, which is answered as a line of JSON. */
  state: 'S',
} as const

/** Asks a member for a tunnel to another member. Despite its released name, it does not use server/relay. */
export const TUNNEL_COMMAND = 'relay'
/** The reply to `TUNNEL_COMMAND`, after which the connection leads to the other member. */
export const TUNNEL_OPENED = 'RELAYED'

/** A member answers the first datagram with the second, and sends that to the address of a `JoinCheck`. */
export const PEER_PING = 'raftcached ping'
export const PEER_PONG = 'raftcached pong'
/** How long a member tries to reach the address of a `JoinCheck`, and how often it sends a datagram. */
export const CHECK_MS = 2_000
export const PING_MS = 100

/** The peer address of a machine that is about to join. */
export const JOIN_CHECK = { host: isName, port: isPort }

export const MEMBER_FACTS = {
  server: isName,
  cluster: orNull(isName),
  leader: orNull(isName),
  members: listOf(shaped(SERVER_ADDRESS), MEMBERS_MAX),
  /** From the leader: the members that answer it. */
  running: listOf(isName, MEMBERS_MAX),
  /** The peer protocol version that every member needs. */
  protocol: isCount,
  /** null if there is no limit. */
  memoryBytes: orNull(isCount),
  /** The names, roles and prefixes of its users; null if it needs no login. */
  users: orNull(isText),
  /** Whether it could open a stream to the address of the check. */
  hasConnected: isBoolean,
}
export type MemberFacts = Shaped<typeof MEMBER_FACTS>

export const PEER_STATE = {
  /** The answering process. */
  life: isName,
  /** Its sorted `--peers`; null for a member with a token. */
  peers: orNull(listOf(isText, MEMBERS_MAX)),
  /** Whether it has no data, and knows no cluster. */
  isEmpty: isBoolean,
  /** Whether it may be about to found a cluster. */
  isCandidate: isBoolean,
  cluster: orNull(isName),
  server: orNull(isName),
  hasLeader: isBoolean,
  /** The voters in its log, if that log is known to have no write because the cluster is still forming. */
  formingVoters: orNull(listOf(isName, MEMBERS_MAX)),
}
export type PeerState = Shaped<typeof PEER_STATE>
