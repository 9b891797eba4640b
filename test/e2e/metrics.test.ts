/** Three servers, scraped by a real Prometheus, and read by its `promtool`. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { HttpCluster } from '../support/http/cluster.ts'
import { parseMetrics } from '../support/http/parse-metrics.ts'
import { freePorts } from '../support/ports.ts'
import { kill } from '../support/processes.ts'
import { TextClient } from '../support/text-client.ts'

const isInstalled = spawnSync('promtool', ['--version'], { stdio: 'ignore' }).status === 0

/** What Prometheus answers to a query. */
interface Answer {
  readonly data: { readonly result: readonly { readonly value: readonly [number, string] }[] }
}

let http: HttpCluster
let prometheus: ChildProcess | null = null

beforeAll(async () => {
  http = await HttpCluster.start()
})

afterAll(async () => {
  await kill(prometheus)
  await http?.cluster.stop()
})

function addresses(): string[] {
  return http.cluster.servers.map((server) => `127.0.0.1:${http.portOf(server)}`)
}

test('promtool accepts the metrics without warnings', async () => {
  const texts = addresses().map(async (address) => {
    const response = await fetch(`http://${address}/metrics`)
    expect(response.headers.get('content-type')).toMatch('text/plain; version=0.0.4')
    return response.text()
  })
  const all = await Promise.all(texts)
  for (const text of all) expect(parseMetrics(text).has('memcached_up')).toBe(true)
  if (!isInstalled) return
  const input = all.find((text) => text.includes('raftcached_member_up{')) ?? '' // the leader's
  const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input })
  expect({ status, said: `${stdout}${stderr}` }).toEqual({ status: 0, said: '' })
})

test.skipIf(!isInstalled)('Prometheus scrapes three servers', async () => {
  const { cluster } = http
  const { cport } = await cluster.leader()
  const client = await TextClient.connect(cport)
  expect(await client?.set('a', '1')).toBe('STORED')
  client?.close()

  const port = await freePorts(1)
  const config = join(cluster.directory, 'prometheus.yml')
  const job = { job_name: 'raftcached', static_configs: [{ targets: addresses() }] }
  const global = { scrape_interval: '500ms', scrape_timeout: '500ms' }
  writeFileSync(config, JSON.stringify({ global, scrape_configs: [job] })) // which is YAML, too
  const flags = {
    'config.file': config,
    'storage.tsdb.path': join(cluster.directory, 'prometheus'),
    'web.listen-address': `127.0.0.1:${port}`,
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  prometheus = spawn('prometheus', args, { stdio: 'ignore' })

  const valuesOf = async (query: string): Promise<string[]> => {
    const url = `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(query)}`
    const { data } = (await (await fetch(url)).json()) as Answer
    return data.result.map(({ value }) => value[1])
  }
  // The item reaches followers a little later.
  await eventually('three items', async () => {
    return `${await valuesOf('memcached_current_items')}` === '1,1,1'
  })
  expect(await valuesOf('up')).toEqual(['1', '1', '1'])
  expect(await valuesOf('sum(raftcached_leader)')).toEqual(['1'])
  expect(await valuesOf('sum(raftcached_member_up)')).toEqual(['3'])
  expect(await valuesOf('sum(memcached_commands_total{command="set"})')).toEqual(['1'])
  expect(await valuesOf('sum(raftcached_write_seconds_count)')).toEqual(['1'])
  const asked = 'count(raftcached_http_requests_total{code="200"} > 0)'
  expect(await valuesOf(asked)).toEqual(['3'])
})
