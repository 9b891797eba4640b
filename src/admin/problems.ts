/** Defines every problem that the diagnosis can report; see docs/reference/status.md. Pure. */
import {
  type Advice,
  advise,
  CONNECTIONS_OPTION,
  MEMORY_OPTION,
  renderAdvice,
  type ServerKind,
  subcommand,
} from '../options/advice.ts'

/** `critical`: requests may fail. `warning`: they are served. `info`: incomplete diagnosis. */
export const SEVERITIES = ['critical', 'warning', 'info'] as const
export type Severity = (typeof SEVERITIES)[number]

export interface Problem {
  /** A coarse class: `noLeader`, `silent`, `condition`, `disk`, `balancer` or `figures`. */
  readonly kind: 'noLeader' | 'silent' | 'condition' | 'disk' | 'balancer' | 'figures'
  /** The affected server; null if there is none, or more than one. */
  readonly server: string | null
  /** The full human-readable description. */
  readonly text: string
  /** The stable name of the problem. */
  readonly code: ProblemCode
  /** `critical`, `warning` or `info`. */
  readonly severity: Severity
  /** A headline without changing numbers, because a screen reader repeats it at each change. */
  readonly summary: string
  /** The effect on requests; null if reads and writes are served. */
  readonly impact: string | null
  /** What to do, in the commands and flags of this kind of server. */
  readonly advice: string
  /** The command lines that solve it, if it has any. */
  readonly commands?: readonly string[]
  /** The affected shard; absent if there is none, or in an unsharded cluster. */
  readonly shard?: number
}

/** A problem before its advice is rendered for a kind of server. */
export interface ProblemDraft extends Omit<Problem, 'advice'> {
  readonly advice: Advice
}

/** `summary` and `impact` may contain the placeholders `{server}`, `{shard}` and `{keys}`. */
interface Definition extends Pick<ProblemDraft, 'kind' | 'severity' | 'summary' | 'advice'> {
  readonly impact?: string
  /** Whether `raftcached status --wait` waits until the problem clears. */
  readonly blocksRestart?: boolean
  /** Whether it leaves the exit status of `raftcached status --check` alone. */
  readonly isAdvisory?: boolean
}

const OUTAGE = { kind: 'condition', severity: 'critical', blocksRestart: true } as const
const LEADERLESS = { ...OUTAGE, kind: 'noLeader', impact: 'reads and writes{keys} fail' } as const
const UNCERTAIN = { ...OUTAGE, impact: 'reads and writes{keys} may fail' } as const
/** A restart does not make these worse, and may be the remedy. */
const REFUSING = { kind: 'condition', severity: 'critical' } as const
const WARNING = { kind: 'condition', severity: 'warning' } as const
const DEGRADED = { ...WARNING, blocksRestart: true } as const
const ADVISORY = { ...WARNING, isAdvisory: true } as const

const ADD_MEMORY: Advice = {
  standalone: advise`Delete keys, or raise ${MEMORY_OPTION}.`,
  token: advise`Delete keys, or raise ${MEMORY_OPTION} on every machine.`,
  otherwise: advise`Delete keys, raise ${MEMORY_OPTION}, or add a shard.`,
}
const ADD_MACHINE: Advice = {
  peers: 'Start every server that --peers lists. If they are running, read their logs.',
  otherwise: advise`Run ${subcommand('join')} on a new machine, and paste the token that ${subcommand('invite')} prints.`,
}
const KEEP_ALL = advise`To keep them all, raise ${MEMORY_OPTION}, or give sessions a shorter lifetime.`
const ADD_DISK = 'Free space on the disk, or delete keys.'
const START_SERVERS =
  'Start the missing servers; if they are running, check their logs and the network.'
const AWAIT_ELECTION =
  'Wait a few seconds. If this lasts, check that a majority of the servers run and reach each other.'
const READ_LOG = 'Its log says what to do.'
const RENEW = 'Replace the files of --tls-cert and --tls-key; no restart is needed.'
export const CLOSE_PORTS =
  'A cluster key does not protect these ports. Add --auth-file, listen on 127.0.0.1, or restrict the ports with a firewall.'
const NO_ROOM = 'reads continue, writes that need space are refused'

/** The most serious first. The manual shows the comment of each code, or else its summary. */
const DEFINITIONS = {
  /** No cluster has formed. With a token, this machine has no data and reaches no leader. */
  noCluster: {
    ...LEADERLESS,
    summary: 'There is no cluster yet',
    advice: {
      token: advise`Run ${subcommand('status')} on the other machines, and start their servers if they are down.`,
      dedicated: advise`Start its servers with ${subcommand('addsrv')}.`,
      otherwise: READ_LOG,
    },
  },
  dataMissing: {
    ...LEADERLESS,
    summary: 'No running server{shard} has the data',
    advice: 'Start the servers that have it, including every one that raftcached restore created.',
  },
  /** Fewer than a majority of the servers answer. */
  noQuorum: {
    ...LEADERLESS,
    summary: 'Too few servers{shard} answer',
    advice: START_SERVERS,
  },
  /** There is no leader, although no majority is known to be missing. */
  noLeader: { ...LEADERLESS, summary: 'No server{shard} leads', advice: AWAIT_ELECTION },
  /** Fewer than a majority of the servers have disk space. */
  noDiskQuorum: {
    ...OUTAGE,
    summary: 'Too few servers{shard} have disk space',
    impact: 'reads continue, writes{keys} are refused',
    advice: ADD_DISK,
  },
  /** The data directory of a single server was deleted, replaced or unmounted. */
  filesLost: {
    ...OUTAGE,
    summary: 'The data directory is gone, and the only copy of the data is in memory',
    impact: 'reads and backups continue, writes are refused',
    advice:
      'If you have just mounted the right disk after an empty start, restart the server. Otherwise, put the directory back. If you cannot, do not stop the server yet. Run raftcached backup FILE, then raftcached restore FILE into a new directory, and restart raftcached serve with that directory as --data.',
  },
  /** A single server could not write to its disk, and goes on from memory. */
  diskFailed: {
    ...OUTAGE,
    summary: 'The disk has failed or is read-only',
    impact: 'reads of kept keys, backups and a volatile cache continue, other requests are refused',
    advice:
      'Do not stop the server yet. Run raftcached backup FILE with a file on another disk, and then repair the disk. Once its data is writable and complete, the server exits so that its service manager restarts it.',
  },
  /** The cluster accepts no writes until it has a second server. */
  singleVoter: {
    ...OUTAGE,
    summary: 'There is only one server{shard}',
    impact: 'reads continue, writes{keys} are refused',
    advice: {
      token: ADD_MACHINE,
      otherwise: 'Start another server, with an empty data directory.',
    },
  },
  shardRecovering: {
    ...REFUSING,
    summary: 'A recovered shard does not know its keys yet',
    impact: 'reads and writes of those keys fail',
    advice: 'It has to reach the leaders of all other shards: start them.',
  },
  shardUnreachable: {
    ...REFUSING,
    summary: 'Servers of other shards cannot reach the leader{shard}',
    impact: 'reads and writes{keys} fail on those servers',
    advice: 'Check the network: every server must reach the --sport of every other, in all shards.',
  },
  certificateExpired: {
    ...REFUSING,
    summary: 'A TLS certificate has expired',
    impact: 'clients cannot open new connections',
    advice: RENEW,
  },
  /**
   * A write was refused for lack of memory in the last 5 s, or kept items that may not be evicted
   * leave less than 1 MiB.
   */
  memoryFull: { ...REFUSING, summary: 'Memory is full', impact: NO_ROOM, advice: ADD_MEMORY },
  /** A request was refused for lack of disk space in the last 5 s. */
  diskRefusals: { ...REFUSING, summary: 'A disk is full', impact: NO_ROOM, advice: ADD_DISK },
  votersUnknown: {
    ...UNCERTAIN,
    summary: 'No member{shard} is known here',
    advice: 'If servers are running, ask one of them; if not, start them.',
  },
  leaderUnreachable: {
    ...UNCERTAIN,
    summary: 'The leader{shard} does not answer',
    advice: AWAIT_ELECTION,
  },
  /** There is no leader, and `raftcached up` found data outside its range of ports. */
  unusedData: {
    ...WARNING,
    summary: 'There is server data under another port',
    advice: 'Restart raftcached up with its previous --cport and --servers.',
  },
  /** Two servers have applied different writes, as after a restore from machine images. */
  historyDiffers: {
    ...DEGRADED,
    summary: 'The histories of two servers differ',
    advice:
      'Move the data directory of the server that has exited away, and start that server again.',
  },
  /** A member does not answer, or another server has its address. */
  serverUnreachable: {
    ...DEGRADED,
    kind: 'silent',
    summary: '{server} does not answer',
    advice: START_SERVERS,
  },
  /** A server is growing into a cluster, and still accepts writes alone. */
  notReplicated: {
    ...DEGRADED,
    summary: 'The data is not replicated yet',
    advice: {
      token: ADD_MACHINE,
      dedicated: advise`Once ${subcommand('status', '--lb', 'HOST:PORT')} shows this server as the leader, start two more with ${subcommand('addsrv')}, and wait until they catch up.`,
      otherwise:
        'After raftcached invite, restart the server with --cluster. Otherwise start a load balancer with raftcached addlb, and restart raftcached serve with --join. Once raftcached status --lb HOST:PORT shows it as the leader, start two more servers, and wait until they catch up.',
    },
  },
  shardNotReady: {
    ...DEGRADED,
    summary: 'A shard has no keys, and is not ready for any',
    advice: 'If it is new, start its servers; raftcached shards shows what it waits for.',
  },
  cutOff: {
    ...DEGRADED,
    summary: '{server} is cut off from its leader',
    advice: 'Check the network between the servers.',
  },
  /** A server or a load balancer is refused, because it is more than one release behind. */
  versionTooOld: {
    ...DEGRADED,
    summary: 'A process is too old for this version',
    advice:
      'Upgrade every process to the previous release first, or stop all of them and then start this version on each.',
  },
  linkFailed: {
    ...DEGRADED,
    summary: '{server} reaches another server only by TCP or only by UDP',
    advice: 'Allow both TCP and UDP to every --sport, and check that large packets pass (MTU).',
  },
  /**
   * A server has only its reserved disk space left. A quota or a lack of inodes (`df -i`) counts
   * too.
   */
  diskFull: {
    ...DEGRADED,
    summary: '{server} is out of disk space',
    advice: `${ADD_DISK} Until then it may refuse reads.`,
  },
  /** A server's disk is much slower than the others. */
  diskSlow: {
    ...DEGRADED,
    summary: '{server} has a slow disk',
    advice: 'Check what else uses its disk.',
  },
  logCorrupt: {
    ...DEGRADED,
    summary: '{server} has a corrupt log',
    advice: 'It repairs the log from the other servers: stop none of them.',
  },
  /** A server has repaired corrupt files since it started. */
  diskCorrupt: {
    ...DEGRADED,
    summary: '{server} has a disk that corrupts data',
    advice: 'Replace its disk.',
  },
  duplicateServer: {
    ...DEGRADED,
    summary: '{server} is running twice',
    advice: 'Stop the process that runs on the copy of its data directory.',
  },
  removalBlocked: {
    ...DEGRADED,
    summary: '{server} cannot be removed yet',
    advice: {
      token: ADD_MACHINE,
      otherwise: 'Start another server to take its place.',
    },
  },
  /** A server is loading its data, or waits for its moved directory to be confirmed. */
  serverStarting: {
    ...DEGRADED,
    summary: '{server} is still starting',
    advice: 'Wait for it. If this lasts, read its log.',
  },
  /**
   * A server has another cluster's data. Before you move any data aside, compare the cluster IDs
   * and item counts in `raftcached status --verbose`.
   */
  foreignData: { ...DEGRADED, summary: '{server} has another cluster’s data', advice: READ_LOG },
  /** A server of another version reports a condition that this version does not know. */
  unknownCondition: { ...DEGRADED, summary: '{server} is unhealthy', advice: READ_LOG },
  clusterKeyMismatch: {
    ...DEGRADED,
    summary: 'The cluster keys differ',
    advice: {
      peers: 'Give all machines the same --cluster-key.',
      token: 'Give all machines the same token file, which --cluster names.',
      otherwise: 'Give all servers and load balancers the same --cluster-key.',
    },
  },
  /** In the last hour, a member died and was removed, and no server has replaced it. */
  serverLost: {
    ...WARNING,
    kind: 'silent',
    summary: '{server} failed and was removed',
    advice: 'Start it again, replace it, or confirm its removal with raftcached remove ID.',
  },
  /** A running server has not been added for 5 s, or has the wrong cluster key. */
  serverNotJoined: {
    ...WARNING,
    summary: '{server} cannot join the cluster',
    advice: {
      peers: 'Check its version and its --cluster-key, and read its log.',
      token: 'Check its version and its token, and read its log.',
      otherwise: 'Check its version and its --cluster-key, and read its log.',
    },
  },
  /** A server's version is no longer supported. Other facts about it may be wrong, and commands may fail. */
  serverTooOld: {
    ...WARNING,
    summary: '{server} is too old',
    advice: 'Upgrade it, as the changelog describes. Until then, use the commands of its version.',
  },
  diskLow: { ...WARNING, kind: 'disk', summary: '{server} is low on disk space', advice: ADD_DISK },
  /** Kept items that may not be evicted use 90% of the memory limit. */
  memoryLow: { ...WARNING, summary: '{server} is near its memory limit', advice: ADD_MEMORY },
  /** A server uses 90% of its connections. */
  connectionsLow: {
    ...WARNING,
    summary: '{server} is near its connection limit',
    advice: advise`Raise its ${CONNECTIONS_OPTION}.`,
  },
  /** A server lags by 1,000 log entries or 64 MiB. The lag grows while it receives a snapshot. */
  followerBehind: {
    ...WARNING,
    summary: '{server} is far behind',
    advice: 'If it does not catch up, check its disk and network.',
  },
  migrationDeclined: {
    ...WARNING,
    summary: 'A shard is rejecting the keys that migrate to it',
    advice: 'Give it more memory or disk space, or stop the migration.',
  },
  /** A migration has made no progress for 60 s. */
  migrationStalled: {
    ...WARNING,
    summary: 'A migration is making no progress',
    advice: 'raftcached shards shows what it is waiting for.',
  },
  backupFailed: {
    ...WARNING,
    summary: 'The last backup failed',
    advice: 'Remove the cause; the next good backup clears this.',
  },
  /** No scheduled backup has succeeded for two intervals and a minute. */
  backupOverdue: {
    ...WARNING,
    summary: 'A scheduled backup is overdue',
    advice:
      'Check that raftcached backup --every is running, and read its log. To retire the schedule, take one backup without --every.',
  },
  /** A TLS certificate expires within 14 days. */
  certificateExpiring: { ...WARNING, summary: 'A TLS certificate expires soon', advice: RENEW },
  balancerUnreachable: {
    ...WARNING,
    kind: 'balancer',
    summary: 'A load balancer does not answer',
    advice: 'Start it again: new servers join through it, and clients ask it who leads.',
  },
  serverUnregistered: {
    ...WARNING,
    kind: 'balancer',
    summary: '{server} is not registered with a load balancer',
    advice: 'List every load balancer in its --lb (--join for raftcached serve), and allow UDP.',
  },
  connectionsFull: {
    ...WARNING,
    kind: 'figures',
    summary: 'Not every server accepts new connections',
    impact: 'open connections are still served',
    advice: advise`Find the clients with many connections, or raise ${CONNECTIONS_OPTION}.`,
  },
  /** A server took over a second to answer this command, but no member reports it as missing. */
  serverSlow: {
    ...WARNING,
    kind: 'figures',
    summary: '{server} is slow to answer',
    advice:
      'Ask again. If this lasts, check the load of the machines and the network between them.',
  },
  /** A server rejected the login or the TLS handshake of this command. */
  statsUnavailable: {
    ...WARNING,
    kind: 'figures',
    summary: 'Not every server reports its statistics',
    advice: 'Check the login and the TLS settings.',
  },
  /** A request failed for another reason in the last 5 s. */
  requestsFailed: {
    ...WARNING,
    summary: 'Some requests have just failed',
    advice: {
      standalone: 'If it lasts, read the log of the server.',
      otherwise: 'This is normal after a failover. If it lasts, read the logs of the servers.',
    },
  },
  /** The service has found its data directory empty, although it had data before. */
  startedEmpty: {
    ...WARNING,
    summary: 'A server has started without its data',
    advice:
      'If a disk is not mounted, follow docs/guides/recover.md#the-server-has-started-empty in /usr/share/doc/raftcached.',
  },
  /** Only some servers require a login, so the others may serve every item without one. */
  loginsDiffer: {
    ...ADVISORY,
    summary: 'Only some servers require a login',
    advice:
      'Restart the other servers with --auth-file, or with RAFTCACHED_AUTH_FILE in /etc/raftcached/serve.env. If you are turning the login off, continue with the remaining servers.',
  },
  /** A variable or a line of a configuration file is ignored, or is not read as it seems to be meant. */
  settingIgnored: {
    ...ADVISORY,
    summary: 'A setting does not take effect as written',
    advice: 'Do what the warning says. After editing a file, restart its service.',
  },
  /** A client or HTTP port is open to the network without a login. The server cannot see a firewall. */
  portOpen: {
    ...ADVISORY,
    summary: 'The items are open to the network without a login',
    advice: CLOSE_PORTS,
  },
  /**
   * A token cluster has fewer than three machines, so only one disk is sure to have the latest
   * writes.
   */
  oneDisk: {
    ...ADVISORY,
    summary: 'There is no failover yet',
    advice: ADD_MACHINE,
  },
  /** The cluster depends on two servers, and stops if either does. */
  twoVoters: {
    ...ADVISORY,
    summary: 'The two servers{shard} tolerate no failure',
    advice: {
      token: ADD_MACHINE,
      otherwise: 'Start a third server.',
    },
  },
  sessionsVolatile: {
    ...ADVISORY,
    summary: 'The next restart would lose sessions',
    advice: 'Keep those keys, which deletes nothing.',
  },
  sessionsNotKept: {
    ...ADVISORY,
    summary: 'The next flush would remove sessions',
    advice: 'Keep those keys, which deletes nothing.',
  },
  keptEvicted: {
    ...ADVISORY,
    summary: 'The least used kept items are being evicted',
    advice: KEEP_ALL,
  },
  /** Under `when-full evict`, kept items use 70% of the memory limit. */
  keptNearLimit: { ...ADVISORY, summary: 'Kept items will soon be evicted', advice: KEEP_ALL },
  cacheStarved: {
    ...ADVISORY,
    summary: 'Kept items leave the cache too little memory',
    advice: advise`Expect more misses. Give sessions a shorter lifetime, create none for anonymous visitors, or raise ${MEMORY_OPTION} until the sessions of one lifetime fit beside the cache.`,
  },
  loginRequired: {
    kind: 'figures',
    severity: 'info',
    summary: 'Servers require a login',
    advice: 'Log in, or add --auth-file.',
  },
} as const satisfies Record<string, Definition>

export type ProblemCode = keyof typeof DEFINITIONS

export const PROBLEMS: Readonly<Record<ProblemCode, Definition>> = DEFINITIONS

export interface Details extends Partial<Omit<ProblemDraft, 'code' | 'text' | 'shard'>> {
  readonly shard?: number | null | undefined
}

/** @param details The affected server or shard, and overrides of the definition. */
export function problem(code: ProblemCode, text: string, details: Details = {}): ProblemDraft {
  const all = { ...PROBLEMS[code], ...details }
  const { kind, severity, advice, server = null, shard = null } = all
  const fill = (template: string): string =>
    template
      .replace('{server}', () => (server === null ? 'A server' : `Server ${server}`))
      .replace('{shard}', shard === null ? '' : ` of shard ${shard}`)
      .replace('{keys}', shard === null ? '' : ' of its keys')
  const [summary, impact] = [fill(all.summary), all.impact ? fill(all.impact) : null]
  const where = shard === null ? {} : { shard }
  return {
    kind,
    server,
    text,
    code,
    severity,
    summary,
    impact,
    advice,
    ...where,
    ...(details.commands && { commands: details.commands }),
  }
}

export function renderProblem(draft: ProblemDraft, kind: ServerKind): Problem {
  return { ...draft, advice: renderAdvice(draft.advice, kind) }
}

export function isAdvisory({ code }: Problem): boolean {
  return PROBLEMS[code].isAdvisory === true
}

const CODES = Object.keys(PROBLEMS)

/** Sorts the most serious problem first. */
export function bySeriousness(a: Problem, b: Problem): number {
  const bySeverity = SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)
  return bySeverity || CODES.indexOf(a.code) - CODES.indexOf(b.code)
}
