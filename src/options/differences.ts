/** The options that only one of `serve` and `addsrv` takes. A test holds the table to this list. */

import type { FlagName } from './table.ts'

interface MissingOptions {
  readonly names: readonly FlagName[]
  /** What the operator does instead. */
  readonly instead: string
}

/** By the command that lacks the options. */
export const MISSING_OPTIONS: Readonly<Record<'serve' | 'addsrv', readonly MissingOptions[]>> = {
  serve: [
    { names: ['cip'], instead: 'use --listen' },
    { names: ['advertiseCip', 'advertiseSip'], instead: 'use --sip' },
    { names: ['lb', 'lbip', 'lbport'], instead: 'use --join' },
    { names: ['idleTimeout'], instead: 'use -o idle_timeout=SECONDS' },
  ],
  addsrv: [
    { names: ['listen', 'hip'], instead: 'use --cip' },
    { names: ['cluster', 'peers', 'join'], instead: 'use --lb' },
    { names: ['joinAsCopy'], instead: 'start a new server with an empty data directory' },
    { names: ['extended'], instead: 'use --idle-timeout' },
    {
      names: [
        'keep',
        'keepId',
        'except',
        'exceptSuffix',
        'evict',
        'disableEvictions',
        'cacheMode',
        'whenFull',
        'maxItemSize',
      ],
      instead: 'change the setting with raftcached config',
    },
    { names: ['user', 'daemon', 'logfile', 'pidfile'], instead: 'use a service manager' },
    {
      names: ['volatileCache', 'persistSessions', 'listenBacklog', 'udpPort', 'config', 'check'],
      instead: 'use raftcached serve to replace a single memcached',
    },
  ],
}
