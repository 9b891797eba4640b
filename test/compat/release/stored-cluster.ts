/** Starts the data that a release left behind on other ports, and runs that release's script. */
import { copyFileSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { testDirectory } from '../../support/directories.ts'
import { prepareStandalone, stopAfterTest } from '../../support/fixtures.ts'
import { freePorts } from '../../support/ports.ts'
import { kill } from '../../support/processes.ts'
import { startProxy } from '../../support/proxy.ts'
import type { TestStandalone } from '../../support/standalone.ts'
import { command, linesOf, ROOT, readRelease, releaseFile, run, unzipRelease } from './files.ts'
import { roundExpiry } from './resharding.ts'

/** The release's ports, which its directories and its script name. */
const PORTS = { server: 7001, http: 8001, proxy: 11211, proxyHttp: 12211, standalone: 11311 }
const BALANCER = 'lb-5002'

export class StoredCluster {
  readonly release: string
  readonly cluster: TestCluster
  /** The HTTP port of the first server. */
  readonly hport: number

  private constructor(release: string, cluster: TestCluster, hport: number) {
    this.release = release
    this.cluster = cluster
    this.hport = hport
  }

  /** Does not wait for the servers. Everything is stopped when the test ends. */
  static async start(release: string, serverCount: number): Promise<StoredCluster> {
    const cluster = stopAfterTest(await TestCluster.prepare(serverCount))
    const { directory, servers } = cluster
    await run('tar', ['-xzf', releaseFile(`${release}/data.tar.gz`), '-C', directory])
    const hport = await freePorts(1)
    renameSync(join(directory, 'data', BALANCER), join(directory, 'lb'))
    cluster.startBalancer()
    for (const [at, server] of servers.entries()) {
      renameSync(join(directory, 'data', `srv-${PORTS.server + at}`), server.directory)
      cluster.startServer(server, ...(at === 0 ? ['--hport', `${hport}`] : []))
    }
    return new StoredCluster(release, cluster, hport)
  }

  get balancer(): string {
    return `127.0.0.1:${this.cluster.lbcport}`
  }

  /** Starts `raftcached serve` on the release's standalone data. */
  async startStandalone(...flags: string[]): Promise<TestStandalone> {
    const standalone = await prepareStandalone()
    renameSync(join(this.cluster.directory, 'serve'), standalone.data)
    await standalone.start(...flags)
    return standalone
  }

  /** Expects the cluster and the standalone server to hold the items that the release exported. */
  async expectItems(standalone: TestStandalone): Promise<void> {
    const sources = { items: ['--lb', this.balancer], serve: ['--server', standalone.address] }
    for (const [name, flags] of Object.entries(sources)) {
      const path = join(this.cluster.directory, `${name}.jsonl`)
      await command('client', 'export', path, ...flags)
      const exported = linesOf(readFileSync(path, 'utf8')).map(roundExpiry)
      expect(exported).toEqual(itemsIn(this.release, name))
    }
  }

  /**
   * Starts a proxy, and expects interfaces.sh to print what it printed for the release.
   * @param otherPorts Further ports that the script names, each with its replacement.
   */
  async expectInterfaces(
    standalone: TestStandalone,
    otherPorts: readonly (readonly [number, number])[] = [],
  ): Promise<void> {
    const { release, cluster } = this
    const { directory } = cluster
    const proxy = await startProxy(cluster)
    onTestFinished(() => kill(proxy.process))
    const ports = new Map([
      ...cluster.servers.map(({ cport }, at) => [PORTS.server + at, cport] as const),
      [PORTS.http, this.hport],
      [PORTS.proxy, proxy.port],
      [PORTS.proxyHttp, proxy.port + 1],
      [PORTS.standalone, standalone.port],
      ...otherPorts,
    ])
    const script = readRelease(`${release}/interfaces.sh`).replace(/\b\d{4,5}\b/g, (number) => {
      return `${ports.get(Number(number)) ?? number}`
    })
    for (const port of [PORTS.http, PORTS.proxyHttp]) {
      const metrics = releaseFile(`${release}/metrics-${port}.txt`)
      copyFileSync(metrics, join(directory, `metrics-${ports.get(port)}.txt`))
    }
    // The script splits commands at spaces, which the project's path may contain.
    symlinkSync(ROOT, join(directory, 'checkout'))
    const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
    const env = { ...process.env, PATH, LC_ALL: 'C', RAFTCACHED_LB: this.balancer }
    const args = ['-c', script, 'interfaces.sh', 'checkout']
    const { stdout, stderr } = await run('bash', args, { cwd: directory, env })
    expect(stderr).toBe('')
    const originals = new Map([...ports].map(([original, port]) => [port, original]))
    const output = stdout.replace(/(?<=\||at |-p |127\.0\.0\.1:)\d{4,5}\b/g, (number) => {
      return `${originals.get(Number(number)) ?? number}`
    })
    expect(output).toBe(readRelease(`${release}/interfaces.txt`))
  }
}

/** @param source The export of the store that was backed up. */
export async function expectBackupRestores(
  release: string,
  source: 'items' | 'serve' = 'items',
): Promise<void> {
  const directory = testDirectory()
  const backup = join(directory, 'backup.keystore')
  const restored = join(directory, 'restored')
  writeFileSync(backup, unzipRelease(`${release}/backup.keystore.gz`))
  await command('store', 'restore', backup, '--data', restored)
  const dump = linesOf(await command('store', 'keystore', restored))
  expect(dump).toHaveLength(itemsIn(release, source).length)
}

function itemsIn(release: string, name: string): string[] {
  return linesOf(unzipRelease(`${release}/${name}.jsonl.gz`).toString()).map(roundExpiry)
}
