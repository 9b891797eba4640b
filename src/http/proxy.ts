/** The HTTP port of a proxy: its metrics and probes. */
import { PORT_STEP } from '../options/defaults.ts'
import type { ProxyServer } from '../proxy/proxy.ts'
import { CLIENT_MEMORY_BYTES } from '../server/limits/client-memory.ts'
import { type ListenParts, listen } from './app.ts'
import { Exposition } from './exposition.ts'
import { answerReady, LIVE, ready } from './health.ts'
import { metricsRoute } from './metrics.ts'

type ProxyFacts = Pick<ProxyServer, 'metrics' | 'connectionCount' | 'upstreamCount' | 'whyNotReady'>

/** Starts HTTP for a proxy, and stops the proxy if that fails. HTTP stays up while it drains. */
export async function withProxyHttp(proxy: ProxyServer, parts: ListenParts) {
  const front = await listen(parts, parts.client.port + PORT_STEP, {
    memoryBytes: CLIENT_MEMORY_BYTES,
    hosts: () => parts.flags.httpHost ?? [],
    origins: () => [],
    routes: [
      metricsRoute(() => proxyMetricsText(proxy)),
      LIVE,
      ready((call) => answerReady(call, proxy.whyNotReady)),
    ],
  }).catch(async (error) => {
    await proxy.stop()
    throw error
  })
  const stop = async () => {
    await proxy.stop()
    await front?.stop()
  }
  return { stop }
}

export function proxyMetricsText(proxy: ProxyFacts): string {
  const { reads, writes, readCounts, retryCount, failedCount, unknownCount, stats } = proxy.metrics
  const out = new Exposition()
  const isReady = proxy.whyNotReady === null
  out.gauge(
    'raftcached_proxy_ready',
    'Whether a server answers and some shard has a leader.',
    isReady,
  )
  out.gauge('raftcached_proxy_connections', 'Open client connections.', proxy.connectionCount)
  out.gauge(
    'raftcached_proxy_upstream_connections',
    'Open connections to servers.',
    proxy.upstreamCount,
  )
  out.counter(
    'raftcached_proxy_rejected_connections_total',
    'Connections that arrived at the connection limit.',
    stats.counts.rejected_connections,
  )
  out.counter(
    'raftcached_proxy_refused_logins_total',
    'Logins that were refused.',
    stats.counts.auth_errors,
  )
  out.histogram('raftcached_proxy_read_seconds', 'Read latency, including retries.', reads)
  out.histogram('raftcached_proxy_write_seconds', 'Write latency, including retries.', writes)
  out.add(
    'counter',
    'raftcached_proxy_reads_total',
    'Linearizable reads, by who confirmed the leader: the proxy in one round trip, or the server.',
    [
      [{ confirmed_by: 'client' }, readCounts.byClient],
      [{ confirmed_by: 'server' }, readCounts.byServer],
    ],
  )
  out.counter(
    'raftcached_proxy_discarded_reads_total',
    'Replies that the proxy could not confirm, and read again.',
    readCounts.discarded,
  )
  out.counter(
    'raftcached_proxy_retries_total',
    'Attempts that failed and were repeated.',
    retryCount,
  )
  out.add('counter', 'raftcached_proxy_errors_total', 'Requests that failed, by their effect.', [
    [{ reason: 'definite' }, failedCount],
    [{ reason: 'unknown' }, unknownCount],
  ])
  out.counter(
    'raftcached_proxy_received_bytes_total',
    'Bytes received from clients.',
    stats.bytesRead,
  )
  out.counter('raftcached_proxy_sent_bytes_total', 'Bytes sent to clients.', stats.bytesWritten)
  return out.text
}
