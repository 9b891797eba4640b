/** The paths of raftcached-serve.service that status and advice refer to. */

export const SERVICE_DIRECTORY = '/var/lib/raftcached-serve'

/** Follows advice with `--data DIR` for another machine, whose directory is unknown. */
export const DIRECTORY_HINT = `(with the package, DIR is ${SERVICE_DIRECTORY})`

/** Where a server listens while a procedure prepares it. Applications do not use this socket. */
export const STAGED_SOCKET = '/run/raftcached-serve/staged.sock'
/** Names the process that a restart replaces; see overlap-state.ts. The unit reads it too. */
export const PREDECESSOR_FILE = '/run/raftcached-serve/predecessor'
/** When the service has last served, and the unit's copy of that record; see bin/lib/held-port.ts. */
export const SERVED_FILE = '/run/raftcached-serve/served'
export const STOPPED_FILE = '/etc/raftcached/stopped'
