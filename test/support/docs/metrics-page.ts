/** Generates docs/reference/metrics.md from the metrics of a simulated cluster with two shards. */
import { balancerMetricsText, metricsText, problemMetricsText } from '../../../src/http/metrics.ts'
import { proxyMetricsText } from '../../../src/http/proxy.ts'
import { ProxyMetrics } from '../../../src/proxy/metrics.ts'
import { DISK_RESERVE_BYTES } from '../../simulation/harness/clusters/processes.ts'
import { keyOf, TwoShards } from '../../simulation/harness/clusters/two-shards.ts'
import { type ParsedMetric, parseMetrics } from '../http/parse-metrics.ts'
import { GENERATED, table } from './markdown.ts'

/** Labels with a short, fixed list of values, which the page spells out. */
const ENUMERATED = ['reason', 'severity', 'command', 'status', 'part']

export async function metricsPage(): Promise<string> {
  const { server, balancer } = await scrape()
  const proxy = {
    metrics: new ProxyMetrics(),
    connectionCount: 0,
    upstreamCount: 0,
    whyNotReady: null,
  }
  return `\
# Metrics

${GENERATED}

Servers, load balancers and proxies serve \`GET /metrics\` on their HTTP port, in Prometheus text format. See
[the monitoring guide](../guides/monitor.md#set-up-prometheus) for scraping and alerts.

## Server

Counters restart with the process. A server that has not joined a cluster omits the replication and storage metrics.
The codes of \`raftcached_problems\` are listed under [Problems](status.md#problems).

${metricTable(server, 'raftcached_')}

## Load balancer

${metricTable(balancer, 'raftcached_')}

## Proxy

${metricTable(proxyMetricsText(proxy), 'raftcached_')}

## memcached-compatible

Servers export these under the names of \`memcached_exporter\`, so its dashboards and alerts work unchanged.
\`stats reset\` resets the counters.

${metricTable(server, 'memcached_')}

## Dropped messages

\`raftcached_dropped_total\` counts the messages from other machines that a process has rejected. The log names a suspicious sender at most once a minute.

| \`reason\` | Cause |
|---|---|
| \`plain\` | A process without a cluster key, or a port scan; a few are normal while you add a key |
| \`unknownKey\` | A process with a different key |
| \`forged\` | A datagram that failed authentication |
| \`repeated\` | A duplicated or replayed datagram; a few are normal if a name has both IPv4 and IPv6 addresses |
| \`foreign\` | A message for another cluster or an earlier server at this address, or an order from a server that does not lead |
| \`senseless\` | An invalid message from a faulty member |
`
}

/** Scrapes a shard leader with an item and a backup, because only that exports every metric. */
async function scrape(): Promise<{ server: string; balancer: string }> {
  const limits = { memoryBytes: 1_000_000, diskReserveBytes: DISK_RESERVE_BYTES }
  const cluster = new TwoShards({ limits })
  await cluster.settle()
  const atMs = Math.floor(cluster.leaderOf(0)?.server?.gateway.unixMs ?? 0)
  cluster.leaderOf(0)?.server?.admin.run({ kind: 'recordBackup', words: [String(atMs), '0'] })
  await cluster.ask(`set ${keyOf(0, 'k')} 0 0 1\r\nv\r\n`)
  const reports = cluster.leaderOf(0)?.server?.reports
  if (!reports) throw new Error('shard 0 has no leader')
  const { transport, replica, memoryUse } = reports
  const statsReply = reports.statsReply.bind(reports)
  const source = { transport, replica, memoryUse, version: '0', statsReply }
  const shards = [{ shard: 0, leader: null }]
  return {
    server: metricsText(source, new Map([[200, 1]])) + problemMetricsText([]),
    balancer: balancerMetricsText({
      transport,
      servers: [],
      whyNoLeader: null,
      shards,
      status: { members: [] },
    }),
  }
}

function metricTable(exposition: string, prefix: string): string {
  const rows = [...parseMetrics(exposition)]
    .filter(([name]) => name.startsWith(prefix))
    .map(([name, metric]) => [`\`${name}\``, metric.type, labelsOf(metric), metric.help])
  return table(['Metric', 'Type', 'Labels', 'Description'], rows)
}

function labelsOf({ samples }: ParsedMetric): string {
  const labels = new Map<string, Set<string>>()
  for (const [, name = '', value = ''] of [...samples.keys()].join().matchAll(/(\w+)="(.*?)"/g)) {
    if (name !== 'le') labels.set(name, (labels.get(name) ?? new Set()).add(value))
  }
  const described = [...labels].map(([name, values]) =>
    ENUMERATED.includes(name) ? `\`${name}\` (${[...values].join(', ')})` : `\`${name}\``,
  )
  return described.join(', ')
}
