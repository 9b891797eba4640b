/** Generates docs/reference/status.md from the definitions of the problems and the types of the JSON. */
import { PROBLEMS, type ProblemCode, problem, type Severity } from '../../../src/admin/problems.ts'
import { renderAdvice } from '../../../src/options/advice.ts'
import { GENERATED } from './markdown.ts'
import { type SourceField, sourceFields } from './source-fields.ts'

const STATUS = 'src/protocol/cluster/status.ts'

/** The pages with the longer remedies, below docs/. */
const GUIDES: Partial<Record<ProblemCode, string>> = {
  dataMissing: 'deployments/shards.md#recover-a-shard',
  noQuorum: 'guides/troubleshoot.md#too-few-machines-answer',
  noDiskQuorum: 'guides/troubleshoot.md#the-disk-is-full',
  diskFailed: 'guides/recover.md#the-only-disk-fails',
  certificateExpired: 'guides/secure.md#renew-the-certificate',
  memoryFull: 'guides/choose-what-to-keep.md#when-memory-is-full',
  historyDiffers: 'guides/recover.md#restore-machines-from-images',
  serverStarting: 'deployments/more-machines.md#move-a-data-directory',
  diskLow: 'guides/maintain.md#disk',
  backupFailed: 'guides/back-up.md',
  portOpen: 'guides/secure.md#close-the-ports',
  loginsDiffer: 'guides/secure.md#require-a-login',
  oneDisk: 'guides/survive-a-dead-machine.md',
}

/** A command with its placeholders and flags, or a flag alone. */
const CODE = /raftcached [a-z]+( ([A-Z]{2,}|--[a-z-]+))*|(?<=[ (])--?[a-z][a-z-]*/g

export function statusPage(): string {
  return `\
# Status

${GENERATED}

\`raftcached status\` says whether a server or a cluster is healthy. Use this page to look up a line of its screen, a problem code or a JSON field.
If your site misbehaves and you do not know why, start with [Troubleshoot](../guides/troubleshoot.md).

## The screen

The first line is the verdict.

| Verdict | Meaning |
|---|---|
| \`healthy\` | There is no problem. |
| \`working, with 1 warning\` | Requests are served, but there is a risk that you should know about. |
| \`needs attention\` | Something is wrong, such as a dead machine, but there is no outage. |
| \`reads and writes fail\`, or another effect | There is a critical problem. |
| \`running\` | The command lacks statistics, for example without a login. It counts the warnings that it can still see. |

Each line that begins with \`!\` is a [problem](#problems), the most serious first. A line that begins with \`-\` is a difference that you may have intended,
such as a lower memory limit on one machine. \`Next:\` is the step to take first. Then come the facts:

| Line | Meaning |
|---|---|
| machines, servers | How many [may fail](#fault-tolerance), and the address, ID and state of each. The *leader* puts the writes in order. A *standby* has a copy of the data, but does not count toward the majority. |
| memory | The memory of all items, and its limit. A cluster counts each item once. |
| kept, cache | The memory and the prefixes of each kind of key. Unprintable bytes appear as \`\\xHH\`. |
| restart | What a restart or a crash would lose now. |
| data | The size of the data on disk, and the free space of the fullest disk. |
| last backup | The age of the last good backup. After a restore, that is the restored backup. |
| hit rate, evictions | Counts since the start, or since \`stats reset\`. |
| clients | Connections, and the requests of the last half second. |

A member of a token cluster is named by the address at which the other machines reach it, such as \`10.0.0.2:6001\`. That port serves no clients.

\`--verbose\` adds the advice for every problem, the IDs of the cluster and its keys, and tables of the servers. There, \`position\` is a server's last log entry,
\`behind\` counts the entries that it lacks, which is normal under load, and \`?\` is an unknown value. \`NO_COLOR\` turns colors off, and \`FORCE_COLOR=1\` forces them.

## Exit status

The command exits with 0 if it gets an answer, whatever the verdict. Two flags change that:

- \`--check\` exits with 1 if there is a problem that is not advisory. The screen begins an advisory problem with \`! warning:\`.
- \`--wait\` waits until every voter is [fit](#fault-tolerance) and follows the leader, so that you can restart a server. It exits with 1 after \`--timeout\`.
  It does not wait for a third server, so a cluster of two can still pause during the restart.

## Fault tolerance

A write needs a majority of the *voters*, which are all members but the standbys. A voter is fit if it answers the leader, has disk space,
reports no fault that delays writes, and lags by less than 1,000 log entries and 64 MiB.

The fit voters beyond a majority may fail. With one full disk, for example, three machines tolerate no failure, and five tolerate one. A standby may always fail.

## Problems

The command, \`/v1/status\`, the web page, the log and the metric \`raftcached_problems\` share these codes. Codes are stable, and later versions may add more.
The log and the metric have only one server's view, and report \`noQuorum\` and \`shardUnreachable\` as \`noLeader\`, so alert on the severity.

The advice below is for a token cluster. The command adapts its advice to your deployment: in a [dedicated cluster](../deployments/dedicated-cluster.md),
you add a server with \`raftcached addsrv\`, and the limits are \`--memory-limit\` and \`--max-connections\`.

### Critical

Requests fail, or may fail.

${problemTable('critical')}

### Warnings

Requests are still served.

${problemTable('warning')}

### Advisory warnings

These have the severity \`warning\` too, but \`--check\` succeeds.

${problemTable('advisory')}

### Info

The diagnosis is incomplete.

${problemTable('info')}

## Unprotected keys

When a cached key looks like the session, lock or counter of a well-known framework, the status names its prefix and the command that [keeps it](../guides/choose-what-to-keep.md).
The command also protects the keys that exist already. The report covers up to 32 prefixes, never contains a session ID, and lasts until the prefixes change or the server restarts.

To leave such keys cached without the report, name their whole prefix as an exception, as in \`raftcached config except --add rlflx:\`.

## JSON

\`raftcached status --json\` prints one object, or one per line with \`--watch\`. Names, units and meanings are stable, but texts may change.
Unknown values are \`null\`. Ignore fields that you do not recognize. If nothing answers, a running \`--watch\` prints \`{"failure": text}\`.

### Cluster

${fieldTable(clusterFields())}

### Problem

${fieldTable(sourceFields('src/admin/problems.ts', 'Problem'))}

### Member

${fieldTable(memberFields())}

### Store

Both \`store\` and \`singleServer\` have these fields. A user with a key prefix sees only the prefixes that apply to that user, but the figures cover all keys.

${fieldTable(sourceFields('src/admin/store-facts.ts', 'StoreFacts'))}

\`singleServer\` also has:

${fieldTable(sourceFields('src/admin/single-server.ts', 'SingleServer'))}

### Load balancer

${fieldTable(omit(sourceFields('src/admin/observation.ts', 'BalancerAnswer'), ['status']))}

### Shard

${fieldTable(shardFields())}

### raftcached shards

\`raftcached shards --json\` shows an unsharded cluster as one shard.

${fieldTable(sourceFields('bin/store/shards/table.ts', 'ShardListing'))}
`
}

function problemTable(level: Severity | 'advisory'): string {
  const rows = sourceFields('src/admin/problems.ts', 'DEFINITIONS').flatMap(({ name, comment }) => {
    const code = name as ProblemCode
    const { severity, summary, advice } = problem(code, '')
    if ((PROBLEMS[code].isAdvisory ? 'advisory' : severity) !== level) return []
    const remedy = renderAdvice(advice, 'token').replace(CODE, '`$&`')
    const link = GUIDES[code] ? ` See [the guide](../${GUIDES[code]}).` : ''
    return `| \`${code}\` | ${comment ?? `${summary}.`} | ${remedy}${link} |`
  })
  return ['| Code | Meaning | What to do |', '|---|---|---|', ...rows].join('\n')
}

/** A field without a comment shares the comment of the field before it. */
function fieldTable(fields: readonly SourceField[]): string {
  const rows: { names: string[]; comment: string }[] = []
  for (const { name, comment, isOptional } of fields) {
    if (comment) rows.push({ names: [], comment })
    const row = rows.at(-1)
    if (!row) throw new Error(`${name} has no comment`)
    row.names.push(`\`${name}\`${isOptional ? ' (optional)' : ''}`)
  }
  const lines = rows.map(({ names, comment }) => `| ${names.join(', ')} | ${comment} |`)
  return ['| Field | Meaning |', '|---|---|', ...lines].join('\n')
}

function clusterFields(): SourceField[] {
  const reported = sourceFields(STATUS, 'CLUSTER_STATUS')
  return [
    ...pick(reported, ['cluster', 'leader', 'whyNoLeader', 'membership', 'reads']),
    ...sourceFields('src/admin/overview.ts', 'Overview'),
    ...pick(reported, ['isSingle', 'backup']).map(optional),
  ]
}

function memberFields(): SourceField[] {
  const reported = sourceFields(STATUS, 'MEMBER_STATUS')
  return [
    ...sourceFields(STATUS, 'SERVER_ADDRESS'),
    ...omit(reported, ['lagBytes', 'zone', 'protocol', 'unjoinedMs', 'access', 'isCopying']),
    {
      name: 'conditions',
      isOptional: false,
      comment:
        'Each has a `text` and a `code`: a problem code, `catchingUp`, `standby` or `notMember`.',
    },
    {
      name: 'note',
      isOptional: false,
      comment: 'The conditions as one text; null for a healthy voter.',
    },
    ...sourceFields('src/admin/observed-shard.ts', 'MemberOverview'),
    ...pick(reported, ['zone']).map(optional),
    ...sourceFields('src/admin/member-stats.ts', 'MemberStats'),
  ]
}

function shardFields(): SourceField[] {
  return [
    ...omit(sourceFields(STATUS, 'SHARD_STATUS'), ['group', 'ranges', 'unreachableMs']),
    ...sourceFields('src/admin/overview.ts', 'ShardOverview'),
  ]
}

function pick(fields: readonly SourceField[], names: readonly string[]): SourceField[] {
  return fields.filter(({ name }) => names.includes(name))
}

function omit(fields: readonly SourceField[], names: readonly string[]): SourceField[] {
  return fields.filter(({ name }) => !names.includes(name))
}

function optional(field: SourceField): SourceField {
  return { ...field, isOptional: true }
}
