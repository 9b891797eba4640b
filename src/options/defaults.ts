/** The defaults and bounds of options that code outside the table also needs. */
import type { Address } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'

/** memcached's port. */
export const PROXY_PORT = 11_211
/** Long enough for a failover, and for two attempts that each wait out a server's timeout. */
export const PROXY_REQUEST_TIMEOUT_MS = 5_000
/** Outlasts a network cut of 3 s, and ends before PHP's sessions give up after 5 s. */
export const SERVE_REQUEST_TIMEOUT_MS = 4_500

/** The default address, as memcached's. */
export const STANDALONE: Address = { host: '127.0.0.1', port: 11_211 }

export const PEER_PORT = 6001

export const CONNECTIONS_MAX = 10_000

export const SEGMENT_BYTES = 16 * MIB

export const SCRUB_INTERVAL_MS = 24 * 60 * 60 * 1_000

export const CLIENT_MEMORY_BYTES_MIN = MIB

/** Which servers `get-servers` returns, and in what order. */
export const DISCOVER_POLICIES = ['leader', 'round-robin', 'least-requests'] as const

export type DiscoverPolicy = (typeof DISCOVER_POLICIES)[number]

export const DEFAULT_RULES = { evictAfterMs: 30_000, votersMax: 5 }

/** Offset of the default HTTP port from the client port. */
export const PORT_STEP = 1_000
