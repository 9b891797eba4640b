/**
 * The table of options: every option of a command that runs until it is stopped, and the options
 * with which the other commands connect. Pure.
 *
 * The flags and their types, the variables, memcached.conf, serve.env, the help, the completion and
 * the reference derive from the rows. Code reads an option by the name of its row, whatever the
 * command calls the flag.
 */

import { BACKLOG } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import { SESSIONS_PERSIST } from '../protocol/cluster/eviction-settings.ts'
import { WHEN_FULL } from '../protocol/cluster/settings.ts'
import { violated } from '../protocol/invariant.ts'
import {
  CONNECTIONS_MAX,
  DEFAULT_RULES,
  DISCOVER_POLICIES,
  PEER_PORT,
  PROXY_PORT,
  PROXY_REQUEST_TIMEOUT_MS,
  SCRUB_INTERVAL_MS,
  SEGMENT_BYTES,
  SERVE_REQUEST_TIMEOUT_MS,
  STANDALONE,
} from './defaults.ts'
import {
  parseBacklog,
  parseExtended,
  parseInterfaces,
  parseMask,
  parseMemory,
  parseUdpPort,
} from './memcached.ts'
import { parseForms, parsePrefixes, parseSuffixes } from './prefixes.ts'
import type { FlagsIn, OptionCommand, OptionRow, OptionSpec } from './row.ts'
import {
  parseAddress,
  parseAddresses,
  parseCapacity,
  parseClientMemory,
  parseCount,
  parseDirectory,
  parseEvictAfter,
  parseHost,
  parseHttpPort,
  parseItemSize,
  parseListenAddress,
  parseMode,
  parseNames,
  parsePeers,
  parsePort,
  parseSeconds,
  parseSegmentBytes,
  parseServer,
  parseServerAddresses,
  parseServers,
  parseShards,
  parseSocketPath,
  parseView,
  parseVoters,
  parseZone,
} from './values.ts'

const SERVERS = ['serve', 'addsrv'] as const
const LISTENERS = [...SERVERS, 'up', 'addlb', 'proxy'] as const

const LOOPBACK = STANDALONE.host
const BALANCER_SERVER_PORT = 5001
const BALANCER_CLIENT_PORT = 5002
const MEMCACHED_MEMORY_MIB = 64
const CLIENT_MEMORY_HELP =
  'memory limit for in-flight requests and replies; near the limit, the connections using the most are paused'

/** In the order of the help. */
const OPTIONS = {
  // Addresses
  server: {
    flags: '--server <host:port>',
    help: 'query this server instead of a load balancer; a host alone has port 11211',
    parse: parseServer,
    group: 'cluster',
    commands: ['proxy', 'client'],
    commonIn: ['proxy'],
    variants: {
      proxy: {
        flags: '--server <list>',
        help: 'servers to ask instead of a load balancer, as host:port; a host alone has port 11211',
        parse: parseServerAddresses,
      },
    },
  },
  lb: {
    flags: '--lb <list>',
    help: 'load balancers, as host:port,host:port with their ports for clients',
    parse: parseAddresses,
    group: 'cluster',
    commands: ['addsrv', 'proxy', 'client'],
    commonIn: ['addsrv', 'proxy'],
    variants: {
      addsrv: { help: 'load balancers, as host:port,host:port with their ports for servers' },
    },
  },
  lbip: {
    flags: '--lbip <host>',
    help: 'load balancer address, if there is only one',
    parse: parseHost,
    default: LOOPBACK,
    group: 'cluster',
    commands: ['addsrv', 'proxy', 'client'],
  },
  lbport: {
    flags: '--lbport <port>',
    help: 'load balancer port for clients',
    parse: parsePort,
    default: BALANCER_CLIENT_PORT,
    group: 'cluster',
    commands: ['addsrv', 'proxy', 'client'],
    variants: { addsrv: { help: 'load balancer port for servers', default: BALANCER_SERVER_PORT } },
  },
  cip: {
    flags: '--cip <host>',
    help: 'address for clients (TCP)',
    parse: parseHost,
    default: LOOPBACK,
    group: 'common',
    commands: ['addsrv', 'up', 'addlb', 'proxy', 'restore'],
    variants: {
      up: { help: 'address for clients; 0.0.0.0 accepts connections from other machines' },
    },
  },
  cport: {
    flags: '--cport <port>',
    help: 'port for clients (TCP)',
    parse: parsePort,
    default: 7001,
    group: 'common',
    commands: [...LISTENERS, 'restore'],
    variants: {
      serve: {
        flags: '-p, --port <port>',
        help: 'TCP port',
        parse: parseHttpPort,
        default: STANDALONE.port,
        // Kubernetes sets RAFTCACHED_PORT to a URL if there is a service named raftcached.
        variable: 'RAFTCACHED_CPORT',
      },
      up: { help: "first server's port for clients" },
      addlb: { default: BALANCER_CLIENT_PORT },
      proxy: { default: PROXY_PORT },
    },
  },
  listen: {
    flags: '-l, --listen <list>',
    help: `addresses to listen on, as host or host:port; may be repeated (default: ${LOOPBACK})`,
    parse: parseInterfaces,
    group: 'common',
    commands: ['serve'],
  },
  cluster: {
    flags: '--cluster <path>',
    help: 'run as a member of the cluster whose token is in this file; see raftcached invite',
    group: 'cluster',
    commands: ['serve'],
  },
  joinAsCopy: {
    flags: '--join-as-copy',
    help: "join the cluster even if the data directory is a copy of another member's, as in a machine image",
    group: 'cluster',
    commands: ['serve'],
  },
  peers: {
    flags: '--peers <list>',
    help: 'form a cluster of these servers, as host,host,host with optional ports for peers; all need the same list and --cluster-key',
    parse: parsePeers,
    group: 'cluster',
    commands: ['serve'],
  },
  join: {
    flags: '--join <list>',
    help: 'run as a member of a cluster with these load balancers, as host:port with their ports for servers; this is not the command raftcached join, which takes a token',
    parse: parseAddresses,
    group: 'cluster',
    commands: ['serve'],
  },
  sip: {
    flags: '--sip <host>',
    help: 'address for peers (TCP and UDP)',
    parse: parseHost,
    default: LOOPBACK,
    group: 'cluster',
    commands: [...SERVERS, 'addlb', 'restore'],
    commonIn: ['addsrv', 'addlb'],
    variants: {
      serve: { help: 'address for peers (TCP and UDP); --cluster and --peers choose one' },
      addlb: { help: 'address for servers (UDP)' },
    },
  },
  sport: {
    flags: '--sport <port>',
    help: 'port for peers (TCP and UDP)',
    parse: parsePort,
    default: PEER_PORT,
    group: 'cluster',
    commands: [...SERVERS, 'up', 'addlb', 'restore'],
    commonIn: ['addsrv', 'addlb'],
    variants: {
      serve: { help: 'in a cluster, port for peers (TCP and UDP)' },
      up: { help: "first server's port for peers" },
      addlb: { help: 'port for servers (UDP)', default: BALANCER_SERVER_PORT },
    },
  },
  advertiseCip: {
    flags: '--advertise-cip <host>',
    help: 'address advertised to clients, if different from --cip',
    parse: parseHost,
    group: 'client',
    commands: ['addsrv', 'up', 'proxy', 'restore'],
    variants: {
      proxy: {
        help: 'address in replies to config get cluster (default: the one that the client connected to)',
      },
    },
  },
  advertiseSip: {
    flags: '--advertise-sip <host>',
    help: 'address advertised to peers, if different from --sip',
    parse: parseHost,
    group: 'cluster',
    commands: ['addsrv', 'restore'],
  },
  lbcport: {
    flags: '--lbcport <port>',
    help: "load balancer's port for clients",
    parse: parsePort,
    default: BALANCER_CLIENT_PORT,
    group: 'cluster',
    commands: ['up'],
  },
  lbsport: {
    flags: '--lbsport <port>',
    help: "load balancer's port for servers",
    parse: parsePort,
    default: BALANCER_SERVER_PORT,
    group: 'cluster',
    commands: ['up'],
  },
  proxy: {
    flags: '--proxy <port>',
    help: 'also run raftcached proxy on this port, in a child process; 0 for none',
    parse: parseHttpPort,
    group: 'common',
    commands: ['up', 'addlb'],
    variants: {
      up: {
        help: `port of a proxy that hides failures from memcached clients; 0 for none (default: ${PROXY_PORT} if it is free)`,
      },
    },
  },
  socketAddress: {
    flags: '--socket-address <host:port>',
    help: "this node's HTTP address",
    parse: parseAddress,
    variable: 'SOCKET_ADDRESS',
    isRequired: true,
    group: 'common',
    commands: ['node'],
  },
  view: {
    flags: '--view <list>',
    help: 'the HTTP addresses of all nodes, including this one',
    parse: parseView,
    variable: 'VIEW',
    isRequired: true,
    group: 'common',
    commands: ['node'],
  },

  // Memory and eviction
  memoryLimit: {
    flags: '--memory-limit <size>',
    help: 'memory limit for items, such as 512m or 2g; 0 for no limit (default: half of the memory; under a third in a container)',
    parse: parseCapacity,
    group: 'common',
    commands: [...SERVERS, 'up'],
    variants: {
      serve: {
        flags: '-m, --memory-limit <size>',
        help: 'memory for items, in megabytes or such as 2g',
        parse: parseMemory,
        default: MEMCACHED_MEMORY_MIB * MIB,
        defaultText: `${MEMCACHED_MEMORY_MIB}`,
      },
      up: {
        help: 'memory limit for items, per server (default: an equal share of half of the memory; of under a third in a container)',
      },
    },
  },
  keep: {
    flags: '--keep <prefix...>',
    help: 'keep the keys with these prefixes, such as sessions; the other keys are cache',
    parse: parsePrefixes,
    group: 'common',
    commands: ['serve'],
  },
  keepId: {
    flags: '--keep-id <form...>',
    help: 'keep the keys of these forms too, such as {hex:64} or laravel_cache:{alnum:40}',
    parse: parseForms,
    group: 'eviction',
    commands: ['serve'],
  },
  except: {
    flags: '--except <prefix...>',
    help: 'do not apply --keep to keys with these prefixes; none removes the prefixes of earlier starts (default: unchanged)',
    parse: parsePrefixes,
    group: 'eviction',
    commands: ['serve'],
  },
  exceptSuffix: {
    flags: '--except-suffix <suffix...>',
    help: 'do not apply --keep to keys with these suffixes, such as :lock (default: unchanged)',
    parse: parseSuffixes,
    group: 'eviction',
    commands: ['serve'],
  },
  evict: {
    flags: '--evict <prefix...>',
    help: 'evict only keys with these prefixes, or all (default: unchanged, initially all)',
    parse: parsePrefixes,
    group: 'eviction',
    commands: ['serve'],
  },
  disableEvictions: {
    flags: '-M, --disable-evictions',
    help: 'reject writes when memory is full, instead of evicting',
    group: 'eviction',
    commands: ['serve'],
  },
  cacheMode: {
    flags: '--cache-mode',
    help: 'a faster cache, and a flush spares the kept keys',
    negationHelp: 'turn cache mode off (default: unchanged; the first kept entry turns it on)',
    group: 'eviction',
    commands: ['serve'],
    commonIn: ['serve'],
  },
  volatileCache: {
    flags: '--volatile-cache',
    help: 'hold the cache in memory only, so that a restart empties the cache',
    group: 'eviction',
    commands: ['serve'],
  },
  persistSessions: {
    flags: '--persist-sessions',
    help: SESSIONS_PERSIST,
    group: 'common',
    commands: ['serve'],
  },
  whenFull: {
    flags: '--when-full <action>',
    help: 'once kept items fill the memory: evict the least used, or refuse writes (initially refuse)',
    choices: WHEN_FULL,
    group: 'common',
    commands: ['serve'],
  },

  // Storage
  data: {
    flags: '--data <dir>',
    help: 'data directory (default: ./data/srv-<cport>)',
    parse: parseDirectory,
    group: 'common',
    commands: [...SERVERS, 'node', 'up', 'addlb'],
    variants: {
      serve: {
        help: 'data directory (default: raftcached/serve-<port> in /var/lib for root, else in ~/.local/state)',
      },
      node: { help: 'data directory (default: ./data/node-<host>-<port>)' },
      up: { help: "parent directory of the members' data and logs", default: './data' },
      addlb: { help: 'data directory (default: ./data/lb-<cport>)' },
    },
  },
  maxItemSize: {
    flags: '-I, --max-item-size <size>',
    help: 'maximum size of a value, up to 16m (default: unchanged, initially 1m)',
    parse: parseItemSize,
    group: 'storage',
    commands: ['serve'],
  },
  diskReserve: {
    flags: '--disk-reserve <size>',
    help: 'reject writes that would leave less free disk space; 0 for no reserve (default: half of the data, from 8m to 256m)',
    parse: parseCapacity,
    group: 'storage',
    commands: [...SERVERS, 'up'],
  },
  segmentBytes: {
    flags: '--segment-bytes <bytes>',
    help: 'maximum size of a log segment',
    parse: parseSegmentBytes,
    default: SEGMENT_BYTES,
    group: 'storage',
    commands: SERVERS,
  },
  scrubInterval: {
    flags: '--scrub-interval <ms>',
    help: 'interval between background scrubs, which verify checksums and repair corrupt files',
    parse: parseCount,
    default: SCRUB_INTERVAL_MS,
    group: 'storage',
    commands: SERVERS,
  },

  // Clients
  socket: {
    flags: '--socket <path>',
    help: 'also accept clients on this Unix socket',
    parse: parseSocketPath,
    group: 'client',
    commands: [...SERVERS, 'up', 'proxy'],
    variants: {
      serve: { flags: '-s, --unix-socket <path>', help: 'listen on this socket, and not on TCP' },
      up: {
        help: "Unix socket for the first server's clients; the second server uses <path>.2, and so on",
      },
      proxy: { help: 'accept clients on this Unix socket; on TCP only with --cip or --cport' },
    },
  },
  socketMode: {
    flags: '--socket-mode <mode>',
    help: 'permissions of the Unix socket, in octal; connecting requires write permission',
    parse: parseMode,
    default: 0o700,
    defaultText: '700',
    group: 'client',
    commands: [...SERVERS, 'up', 'proxy'],
    variants: { serve: { flags: '-a, --unix-mask <mode>', parse: parseMask } },
  },
  maxConnections: {
    flags: '--max-connections <count>',
    help: 'maximum number of client connections per process',
    parse: parseCount,
    default: CONNECTIONS_MAX,
    group: 'client',
    commands: LISTENERS,
    variants: {
      serve: {
        flags: '-c, --conn-limit <count>',
        help: 'maximum number of connections',
        group: 'common',
        default: 1024,
      },
    },
  },
  listenBacklog: {
    flags: '-b, --listen-backlog <count>',
    help: `how many connections may wait to be accepted (default: ${BACKLOG})`,
    parse: parseBacklog,
    group: 'client',
    commands: ['serve'],
  },
  clientMemory: {
    flags: '--client-memory <size>',
    help: `${CLIENT_MEMORY_HELP} (default: an eighth of the memory limit, from 32m to 256m)`,
    parse: parseClientMemory,
    group: 'client',
    commands: [...SERVERS, 'up', 'proxy'],
    variants: { proxy: { help: `${CLIENT_MEMORY_HELP} (default: 256m)` } },
  },
  idleTimeout: {
    flags: '--idle-timeout <seconds>',
    help: 'close client connections that are idle for this long; 0 for never',
    parse: parseSeconds,
    default: 0,
    group: 'client',
    commands: ['addsrv', 'up', 'proxy'],
  },
  requestTimeout: {
    flags: '--request-timeout <ms>',
    help: 'how long a request waits for a leader',
    parse: parseCount,
    default: 2_000,
    group: 'client',
    commands: [...SERVERS, 'proxy'],
    variants: {
      serve: { default: SERVE_REQUEST_TIMEOUT_MS },
      proxy: { help: 'how long a request is retried', default: PROXY_REQUEST_TIMEOUT_MS },
    },
  },
  discover: {
    flags: '--discover <policy>',
    help: 'which servers get-servers returns to clients',
    choices: DISCOVER_POLICIES,
    default: 'leader',
    group: 'client',
    commands: ['addlb'],
  },

  // HTTP
  hip: {
    flags: '--hip <host>',
    help: 'address for HTTP and the web page, which then offer the keys too',
    parse: parseHost,
    default: LOOPBACK,
    group: 'http',
    commands: ['serve'],
  },
  hport: {
    flags: '--hport <port>',
    help: 'port for HTTP; 0 disables HTTP (default: --cport plus 1000)',
    parse: parseHttpPort,
    group: 'http',
    commands: LISTENERS,
    variants: {
      serve: {
        help: 'port for HTTP, which then offers the keys too; 0 disables HTTP (default: the TCP port plus 1000; none with -s)',
      },
      up: {
        help: "first server's port for HTTP; 0 disables HTTP for all members (default: --cport plus 1000)",
      },
      addlb: { help: 'port for HTTP; 0 disables HTTP (default: 8000)' },
    },
  },
  metricsAddress: {
    flags: '--metrics-address <host:port>',
    help: 'also serve /metrics and the probes, and no item, at this address, such as 0.0.0.0:9150',
    parse: parseListenAddress,
    group: 'http',
    commands: SERVERS,
  },
  lbhport: {
    flags: '--lbhport <port>',
    help: "load balancer's port for HTTP (default: 8000)",
    parse: parseHttpPort,
    group: 'http',
    commands: ['up'],
  },
  httpHost: {
    flags: '--http-host <list>',
    help: 'host names to accept in HTTP requests, in addition to those the cluster knows',
    parse: parseNames,
    group: 'http',
    commands: [...SERVERS, 'addlb', 'proxy'],
  },

  // Membership
  servers: {
    flags: '-n, --servers <count>',
    help: 'number of servers, at least 2',
    parse: parseServers,
    default: 3,
    group: 'common',
    commands: ['up'],
  },
  zone: {
    flags: '--zone <name>',
    help: "failure domain, such as a rack; each shard's servers are spread across zones (default: the host)",
    parse: parseZone,
    group: 'cluster',
    commands: SERVERS,
  },
  shards: {
    flags: '--shards <count>',
    help: 'number of shards in a new cluster (default: 1)',
    parse: parseShards,
    group: 'cluster',
    commands: ['node', 'up', 'addlb'],
    commonIn: ['up'],
    variants: {
      node: {
        flags: '--shard-count <count>',
        help: 'number of shards in a new cluster; omit it when joining an existing cluster',
        variable: 'SHARD_COUNT',
      },
    },
  },
  replicas: {
    flags: '-k, --replicas <count>',
    help: 'replication factor; without --shards, creates as many shards as the servers allow',
    parse: parseCount,
    group: 'cluster',
    commands: ['up'],
  },
  copies: {
    flags: '--copies <count>',
    help: 'alias for --replicas',
    parse: parseCount,
    group: 'cluster',
    commands: ['up'],
  },
  singleCopy: {
    flags: '--single-copy',
    help: 'create the cluster with a replication factor of 1: no failover',
    group: 'cluster',
    commands: ['addlb'],
  },
  maxVoters: {
    flags: '--max-voters <count>',
    help: 'maximum number of voters, an odd number; additional servers are standbys',
    parse: parseVoters,
    default: DEFAULT_RULES.votersMax,
    group: 'cluster',
    commands: SERVERS,
  },
  evictAfter: {
    flags: '--evict-after <ms>',
    help: 'replace a server that has been unreachable for this long',
    parse: parseEvictAfter,
    default: DEFAULT_RULES.evictAfterMs,
    group: 'cluster',
    commands: SERVERS,
  },
  closeWhenIsolated: {
    flags: '--close-when-isolated',
    help: 'reset connections at data commands after 4 s without a leader, so that clients try another server',
    group: 'cluster',
    commands: [...SERVERS, 'up'],
  },

  // Security
  authFile: {
    flags: '--auth-file <path>',
    help: 'require clients to log in: a file of user:password lines, or one written by raftcached passwd',
    group: 'security',
    commands: [...SERVERS, 'up', 'client'],
    variants: {
      serve: { flags: '-Y, --auth-file <path>' },
      client: { help: 'log in to servers as the first user in this file' },
    },
  },
  allowAnonymous: {
    flags: '--allow-anonymous',
    help: 'serve without --auth-file even if the data or the other servers require a login',
    group: 'security',
    commands: [...SERVERS, 'up'],
  },
  tls: {
    flags: '--tls',
    help: 'connect with TLS; implied by the other --tls flags',
    group: 'security',
    commands: ['client'],
  },
  tlsCert: {
    flags: '--tls-cert <path>',
    help: 'certificate that enables TLS for clients and HTTP (PEM)',
    group: 'security',
    commands: [...LISTENERS, 'client'],
    variants: { client: { help: 'client certificate, for servers that require one (PEM)' } },
  },
  tlsKey: {
    flags: '--tls-key <path>',
    help: 'private key for --tls-cert',
    group: 'security',
    commands: [...LISTENERS, 'client'],
  },
  tlsCa: {
    flags: '--tls-ca <path>',
    help: 'require client certificates signed by this CA (PEM)',
    group: 'security',
    commands: [...LISTENERS, 'client'],
    variants: { client: { help: "CA certificate that verifies the servers' certificates (PEM)" } },
  },
  tlsOptional: {
    flags: '--tls-optional',
    help: 'also accept plaintext clients, while TLS is rolled out',
    group: 'security',
    commands: LISTENERS,
  },
  upstreamTls: {
    flags: '--upstream-tls',
    help: 'connect to the cluster with TLS; implied by the next three flags',
    group: 'security',
    commands: ['proxy'],
  },
  upstreamTlsCa: {
    flags: '--upstream-tls-ca <path>',
    help: "CA certificate that verifies the cluster's certificates",
    group: 'security',
    commands: ['proxy'],
  },
  upstreamTlsCert: {
    flags: '--upstream-tls-cert <path>',
    help: 'client certificate, if the cluster requires one',
    group: 'security',
    commands: ['proxy'],
  },
  upstreamTlsKey: {
    flags: '--upstream-tls-key <path>',
    help: 'private key for --upstream-tls-cert',
    group: 'security',
    commands: ['proxy'],
  },
  clusterKey: {
    flags: '--cluster-key <path>',
    help: 'key file that authenticates and encrypts peer traffic; see raftcached keygen',
    group: 'security',
    commands: [...SERVERS, 'node', 'up', 'addlb'],
  },
  acceptPlain: {
    flags: '--accept-plain',
    help: 'also accept members without a key, while --cluster-key is rolled out',
    group: 'security',
    commands: [...SERVERS, 'node', 'up', 'addlb'],
  },
  enableShutdown: {
    flags: '--enable-shutdown',
    help: 'allow clients to stop a server with the shutdown command',
    group: 'security',
    commands: [...SERVERS, 'up'],
    variants: { serve: { flags: '-A, --enable-shutdown' } },
  },

  // The process
  config: {
    flags: '--config <path>',
    help: 'read options from a file like /etc/memcached.conf',
    isRefusedInFile: true,
    group: 'common',
    commands: ['serve'],
  },
  user: {
    flags: '-u, --user <name>',
    help: 'if started as root, run as this user',
    group: 'other',
    commands: ['serve'],
  },
  daemon: {
    flags: '-d, --daemon',
    help: 'run in the background; return once clients are served',
    group: 'other',
    commands: ['serve'],
  },
  logfile: {
    flags: '--logfile <path>',
    help: 'with -d, append the log to this file instead of discarding it',
    group: 'other',
    commands: ['serve'],
  },
  pidfile: {
    flags: '-P, --pidfile <path>',
    help: 'write the process ID to this file',
    group: 'other',
    commands: ['serve'],
  },
  verbose: {
    flags: '--verbose',
    help: 'log debug messages',
    group: 'other',
    commands: [...SERVERS, 'up', 'proxy'],
    variants: {
      serve: { flags: '-v, --verbose', parse: (_: string, count: number = 0): number => count + 1 },
    },
  },
  plainLog: {
    flags: '--plain-log',
    help: "log plain text to systemd's journal, instead of JSON",
    isRefusedInFile: true,
    group: 'other',
    commands: [...SERVERS, 'up', 'addlb', 'proxy'],
  },
  extended: {
    flags: '-o, --extended <list>',
    help: 'idle_timeout=SECONDS closes idle connections; tuning options are ignored',
    parse: parseExtended,
    group: 'other',
    commands: ['serve'],
  },
  udpPort: {
    flags: '-U, --udp-port <port>',
    help: null,
    parse: parseUdpPort,
    group: 'other',
    commands: ['serve'],
  },
  restart: {
    flags: '--no-restart',
    help: 'do not restart members that crash',
    group: 'other',
    commands: ['up'],
  },
  check: {
    flags: '--check',
    help: 'validate the options and the files that they name, and exit',
    variable: null,
    isRefusedInFile: true,
    group: 'other',
    commands: ['serve'],
  },
  sysexits: {
    flags: '--sysexits',
    help: 'exit with status 78 instead of 1 if a setting is invalid, so that a restart is futile',
    isRefusedInFile: true,
    group: 'other',
    commands: [...SERVERS, 'addlb', 'proxy', 'backup'],
  },

  // Set by a parent process
  unusedDataPorts: {
    flags: '--unused-data-ports <ports>',
    help: null,
    parse: (text: string): number[] => text.split(',').map(parsePort),
    group: 'other',
    commands: ['addlb'],
  },
  memberTls: {
    flags: '--member-tls',
    help: null,
    group: 'other',
    commands: ['proxy'],
  },
} as const satisfies Record<string, OptionRow>

export type FlagName = keyof typeof OPTIONS
export type FlagsOf<C extends OptionCommand> = FlagsIn<typeof OPTIONS, C>
export type UpOptions = FlagsOf<'up'>
export type ServeFlags = FlagsOf<'serve'>
/** The flags that `serve` and `addsrv` share. Only the command reads `verbose`, whose types differ. */
export type ServerFlags = Pick<
  ServeFlags,
  Exclude<keyof ServeFlags & keyof FlagsOf<'addsrv'>, 'verbose'>
>

export const VARIABLE_PREFIX = 'RAFTCACHED_'

export interface CommandOption extends OptionSpec {
  readonly name: FlagName
  readonly long: string
  readonly variable: string | null
  readonly isCommon: boolean
}

/** The options that a command takes, in the form in which it takes them. */
export function optionsOf(command: OptionCommand): CommandOption[] {
  const rows = Object.entries(OPTIONS) as [FlagName, OptionRow][]
  return rows.flatMap(([name, { commands, commonIn = [], variants, ...row }]) => {
    if (!commands.includes(command)) return []
    const spec = { ...row, ...variants?.[command] }
    const [long = ''] = /--\S+/.exec(spec.flags) ?? []
    const isCommon = commonIn.some((each) => each === command)
    return { name, long, isCommon, variable: variableOfFlag(long), ...spec }
  })
}

export function variableOfFlag(long: string): string {
  return VARIABLE_PREFIX + long.slice(2).replaceAll('-', '_').toUpperCase()
}

/** The shortest name of an option in a command, such as `-m` or `--memory-limit`. */
export function flagOf(command: OptionCommand, name: FlagName): string {
  return optionNamed(command, name).flags.split(/[, ]/)[0] as string
}

export function variableOf(command: OptionCommand, name: FlagName): string {
  return optionNamed(command, name).variable ?? violated('an option without a variable', { name })
}

export function optionNamed(command: OptionCommand, name: FlagName): CommandOption {
  const option = optionsOf(command).find((each) => each.name === name)
  return option ?? violated('an option that the command lacks', { command, name })
}

/** The flags of a command that was given no option. */
export function defaultsOf<C extends Exclude<OptionCommand, 'node'>>(command: C): FlagsOf<C> {
  const options = optionsOf(command).filter((option) => option.default !== undefined)
  return Object.fromEntries(options.map((option) => [option.name, option.default])) as FlagsOf<C>
}
