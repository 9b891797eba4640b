/** The units and files of the procedures. Those outside /run are released formats. */
import { SERVICE_DIRECTORY } from '../options/service-paths.ts'

export const MEMCACHED = 'memcached.service'
export const SERVICE = 'raftcached-serve.service'
export const SOCKET = 'raftcached-serve.socket'
export const ADDRESSES = 'raftcached-addresses.service'
export const BACKUPS = 'raftcached-backup.service'
/** Each receives the keys on a private socket, before the switch. */
export const STAGED = 'raftcached-staged.service'
export const STAGED_MEMCACHED = 'raftcached-staged-memcached.service'
/** Opens the port again if a join or an undo is killed in its switch. */
export const GUARD = 'raftcached-guard.service'

export const CONFIG_FILE = '/etc/memcached.conf'
/** What the service reads; see its unit for when the copy is refreshed. */
export const CONFIG_COPY = '/etc/raftcached/memcached.conf.copy'
export const WRAPPER = '/usr/share/memcached/scripts/systemd-memcached-wrapper'
export const ENVIRONMENT_FILE = '/etc/raftcached/serve.env'
export const SOCKET_DROP_IN = `/etc/systemd/system/${SOCKET}.d/takeover.conf`
/** The version of memcached.conf whose addresses the socket has. */
export const APPLIED_CONFIG = '/etc/raftcached/memcached.conf.applied'
/** Outside the data directory, so that a machine with a lost disk joins again. */
export const TOKEN_FILE = '/etc/raftcached/cluster.token'
/** Names the cluster whose sessions an undo has copied to memcached. */
export const COPIED_FROM_FILE = '/etc/raftcached/copied-from'
/** The service creates this file once it has data. */
export const HAD_DATA_FILE = '/etc/raftcached/had-data'
export const JOURNAL_FILE = '/etc/raftcached/unfinished'

export const DATA_DIRECTORY = SERVICE_DIRECTORY
/** A join's copy keeps its state here: a new copy would bring back the keys that were deleted since the first. */
export const JOIN_DIRECTORY = '/var/lib/raftcached-join'

export const RUNTIME_UNITS = '/run/systemd/system'
/** In memory, so that a full disk or a power failure leaves nothing behind. */
export const WORK_DIRECTORY = '/run/raftcached-takeover'
export const MEMORY_DIRECTORY = `${WORK_DIRECTORY}/memory`
/** While this file exists, memcached does not start. */
export const HOLD_FILE = `${WORK_DIRECTORY}/hold`
export const LOCK_FILE = `${WORK_DIRECTORY}.lock`

/** For the files that are no secret. */
export const WORLD_READABLE = { mode: 0o644 } as const
