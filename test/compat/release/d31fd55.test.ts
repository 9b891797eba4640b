/** The data, the backup, the program and the interfaces of release d31fd55 still work. */
import { copyFileSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { kill, makeDirectory } from '../../support/processes.ts'
import { startProxy } from '../../support/proxy.ts'
import { TestStandalone } from '../../support/standalone.ts'
import { command, linesOf, ROOT, readRelease, releaseFile, run, unzipRelease } from './files.ts'
import { hasThreeShards, MIGRATION_MS, roundExpiry } from './resharding.ts'

/** The release's ports, which its directories and its script name. Other ports are used here. */
const PORTS = { server: 7001, http: 8001, proxy: 11211, proxyHttp: 12211, standalone: 11311 }
const BALANCER = 'lb-5002'
const SERVER_COUNT = 9
const TEST_MS = 180_000

type Ports = typeof PORTS

function itemsIn(name: string): string[] {
  return linesOf(unzipRelease(`d31fd55/${name}`).toString()).map(roundExpiry)
}

async function exported(path: string, ...flags: string[]): Promise<string[]> {
  await command('client', 'export', path, ...flags)
  return linesOf(readFileSync(path, 'utf8')).map(roundExpiry)
}

/** Starts the cluster whose data is unpacked in its directory. @returns the first HTTP port. */
async function startCluster(cluster: TestCluster): Promise<number> {
  const { directory, servers } = cluster
  const hport = await freePorts(1)
  renameSync(join(directory, 'data', BALANCER), join(directory, 'lb'))
  cluster.startBalancer()
  for (const [at, server] of servers.entries()) {
    renameSync(join(directory, 'data', `srv-${PORTS.server + at}`), server.directory)
    cluster.startServer(server, ...(at === 0 ? ['--hport', `${hport}`] : []))
  }
  await eventually('three shards', () => hasThreeShards(hport), MIGRATION_MS)
  return hport
}

/** Starts `store serve` with the data and the configuration file that are unpacked in `directory`. */
async function startStandalone(directory: string): Promise<TestStandalone> {
  const standalone = await TestStandalone.prepare()
  onTestFinished(() => standalone.stop())
  renameSync(join(directory, 'serve'), standalone.data)
  await standalone.start('--config', join(directory, 'memcached.conf'))
  return standalone
}

/** Runs interfaces.sh against other ports. @returns its output, with the release's ports. */
async function runInterfaces({ directory, lbcport }: TestCluster, ports: Ports): Promise<string> {
  let script = readRelease('d31fd55/interfaces.sh')
  const names = Object.keys(PORTS) as (keyof Ports)[]
  script = script.replace(/\b\d{4,5}\b/g, (number) => {
    const name = names.find((each) => PORTS[each] === Number(number))
    return name ? `${ports[name]}` : number
  })
  for (const name of ['http', 'proxyHttp'] as const) {
    const metrics = releaseFile(`d31fd55/metrics-${PORTS[name]}.txt`)
    copyFileSync(metrics, join(directory, `metrics-${ports[name]}.txt`))
  }
  // The script splits commands at spaces, which the project's path may contain.
  symlinkSync(ROOT, join(directory, 'checkout'))
  const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
  const env = { ...process.env, PATH, LC_ALL: 'C', RAFTCACHED_LB: `127.0.0.1:${lbcport}` }
  const args = ['-c', script, 'interfaces.sh', 'checkout']
  const { stdout, stderr } = await run('bash', args, { cwd: directory, env })
  expect(stderr).toBe('')
  return stdout.replace(`|${ports.proxy}\n`, `|${PORTS.proxy}\n`)
}

test(
  'a cluster and a standalone server that were killed keep their items and answer as before',
  async () => {
    const cluster = await TestCluster.prepare(SERVER_COUNT)
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') console.error(cluster.log.slice(-8_000))
      await cluster.stop()
    })
    const { directory, lbcport } = cluster
    await run('tar', ['-xzf', releaseFile('d31fd55/data.tar.gz'), '-C', directory])
    const hport = await startCluster(cluster)
    const standalone = await startStandalone(directory)
    const proxy = await startProxy(cluster)
    onTestFinished(() => kill(proxy.process))

    const balancer = `127.0.0.1:${lbcport}`
    expect(await exported(join(directory, 'items.jsonl'), '--lb', balancer)).toEqual(
      itemsIn('items.jsonl.gz'),
    )
    expect(await exported(join(directory, 'serve.jsonl'), '--server', standalone.address)).toEqual(
      itemsIn('serve.jsonl.gz'),
    )

    const program = [releaseFile('d31fd55/program.mjs'), ROOT, balancer]
    expect((await run(process.execPath, program)).stdout).toBe(readRelease('d31fd55/program.txt'))

    const output = await runInterfaces(cluster, {
      server: cluster.servers[0]?.cport ?? 0,
      http: hport,
      proxy: proxy.port,
      proxyHttp: proxy.port + 1,
      standalone: standalone.port,
    })
    expect(output).toBe(readRelease('d31fd55/interfaces.txt'))
  },
  TEST_MS,
)

test('a backup of two shards restores with all of its items', async () => {
  const directory = makeDirectory()
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const backup = join(directory, 'backup.keystore')
  const restored = join(directory, 'restored')
  writeFileSync(backup, unzipRelease('d31fd55/backup.keystore.gz'))
  await command('store', 'restore', backup, '--data', restored)
  const dump = linesOf(await command('store', 'keystore', restored))
  expect(dump).toHaveLength(itemsIn('items.jsonl.gz').length)
})
