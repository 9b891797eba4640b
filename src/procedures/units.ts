/** Reads and composes the text of systemd units. Pure. */
import { type ListenPoint, listenerText, parseListener } from '../io/listen-points.ts'
import type { FileAccess } from '../io/service-host.ts'
import type { Variables } from '../options/parser.ts'
import type { StatLines } from '../protocol/memcached/stat-lines.ts'

/**
 * The settings of a drop-in for memcached that are harmless to raftcached. Limits on memory, tasks,
 * files and time are not among them, because raftcached needs more of each.
 */
const HARMLESS = [
  /^(Description|Documentation|After|Before|Wants|Requires|Requisite|BindsTo|PartOf|Upholds)$/,
  /^((Requires|Wants)MountsFor|On(Failure|Success)\w*|(Wanted|Required|Upheld)By)$/,
  /^(Restart\w*|StartLimit\w+|Limit(NOFILE|MEMLOCK|CORE|NICE|RTPRIO|MSGQUEUE))$/,
  /^(Slice|Nice|(Managed)?OOM\w+|(Startup)?(CPU\w+|AllowedCPUs|(Block)?IOWeight)|NUMA\w+)$/,
  /^(\w+Accounting|IOScheduling\w+|Memory(Min|Low|Z?SwapMax)|TimerSlackNSec)$/,
  /^(Syslog(Identifier|Facility)|LogRateLimit\w+|LogExtraFields|CoredumpFilter)$/,
  // The unit has these restrictions itself.
  /^(NoNewPrivileges|PrivateTmp|LockPersonality|RemoveIPC|Restrict(Namespaces|Realtime|SUIDSGID))$/,
  /^Protect(Clock|ControlGroups|Home|Hostname|Kernel\w+|Proc|System)$/,
]
const HARMLESS_LINE =
  /^((Limit\w+|TasksMax|Memory(Max|High|Limit)|Timeout\w*Sec)\s*=\s*infinity|Standard(Output|Error)\s*=\s*(journal|syslog))$/

/** Reads memcached's reply to `stats conns`. */
export function listenersOf(connections: StatLines): ListenPoint[] {
  return [...connections].flatMap(([name, state]) => {
    if (state !== 'conn_listening') return []
    const text = connections.get(name.replace(/state$/, 'addr')) ?? ''
    return parseListener(text.replace(/^tcp6?:/, ''))
  })
}

/**
 * A drop-in that makes the socket unit listen where memcached does.
 * @param access Of the Unix socket, if there is one.
 */
export function socketDropIn(listeners: readonly ListenPoint[], access: FileAccess | null): string {
  const lines = [
    "# Written by raftcached takeover: memcached's addresses.",
    '[Socket]',
    'ListenStream=',
    ...listeners.map((each) => `ListenStream=${listenerText(each).replaceAll('%', '%%')}`),
  ]
  const path = listeners.find((each) => typeof each === 'string')
  if (path === undefined || !access) lines.push('BindIPv6Only=ipv6-only', 'FreeBind=yes')
  else {
    // SocketUser= would fail once a purge of memcached has deleted the user.
    const word = JSON.stringify(path).replace(/[%$]/g, '$&$&')
    lines.push(`SocketMode=0${(access.mode & 0o777).toString(8)}`)
    lines.push(`ExecStartPost=chown ${access.uid}:${access.gid} ${word}`)
  }
  return `${lines.join('\n')}\n`
}

/** The owner that `socketDropIn` has given to a Unix socket; null if there is none. */
export function ownerInDropIn(dropIn: string): Omit<FileAccess, 'mode'> | null {
  const match = /^ExecStartPost=chown (\d+):(\d+) /m.exec(dropIn)
  return match && { uid: Number(match[1]), gid: Number(match[2]) }
}

/**
 * systemd applies the drop-ins of memcached.service to every unit with that alias.
 * @returns the first setting that could keep raftcached from running; null if there is none.
 */
export function riskySetting(dropIn: string): string | null {
  for (const [line, name = ''] of dropIn.matchAll(/^\s*([A-Z]\w*)\s*=.*/gm)) {
    if (!HARMLESS.some((names) => names.test(name)) && !HARMLESS_LINE.test(line.trim())) return name
  }
  return null
}

/** The text of a service and its drop-ins, without the dependencies on another unit. */
export function withoutDependency(service: string, unit: string): string {
  return service.replace(/^(Requires|Wants|After)=.*$/gm, (line) => line.replace(unit, ''))
}

/** Expands the variables in the words of `ExecStart=`. */
export function expandCommand(words: readonly string[], variables: Variables): string[] {
  return words.flatMap((word) => {
    if (/^\$\w+$/.test(word)) return variables[word.slice(1)]?.match(/\S+/g) ?? []
    return word.replace(/\$\{(\w+)\}/g, (_, name) => variables[name] ?? '')
  })
}
