/** Key listings during concurrent writes: a key that exists throughout is listed exactly once. */
import { expect, test } from 'vitest'
import { CLIENT_PORT } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'

const KEPT = 1_500

/** A connection that asks one thing after the other. */
class Talker {
  readonly #cluster: SmallCluster
  readonly #stream
  #got = ''

  constructor(cluster: SmallCluster, name: string) {
    this.#cluster = cluster
    const { world, network, servers } = cluster
    const io = new Host(world, network, name).boot()
    const address = { host: world.pick(servers).host.name, port: CLIENT_PORT }
    this.#stream = io.network.connect(address, {
      onData: (chunk) => {
        this.#got += chunk.toString('latin1')
      },
      onEnd: () => {},
      onClose: () => {},
    })
  }

  async ask(request: string, end: RegExp, ms = 60_000): Promise<string> {
    const { world } = this.#cluster
    this.#got = ''
    this.#stream.write(request)
    await world.runFor(ms, () => end.test(this.#got.slice(-200)))
    return this.#got
  }

  send(request: string): void {
    this.#stream.write(request)
  }

  /** Reads in bursts from now on. */
  readSlowly(): void {
    const { world } = this.#cluster
    this.#stream.pause()
    world.after(world.between(1, 100), () => {
      this.#stream.resume()
      world.after(world.between(0, 20), () => this.readSlowly())
    })
  }
}

test.each(chosenSeeds(1))(
  'a key that exists throughout a listing is listed once: seed %d',
  async (seed) => {
    const cluster = new SmallCluster(() => {}, {}, seed, 2 + (seed % 2))
    const { world } = cluster
    await cluster.settle()
    await cluster.pass(3_000)
    const filler = new Talker(cluster, 'filler')
    const kept = Array.from({ length: KEPT }, (_, at) => `kept-${at}`)
    await filler.ask(
      `${kept.map((key) => `set ${key} 0 0 1 noreply\r\nv\r\n`).join('')}mn\r\n`,
      /MN\r\n$/,
    )
    await cluster.pass(1_000) // a list has what the servers have applied
    let isStopped = false
    let fullCount = 0
    const churners = ['c1', 'c2'].map((name) => new Talker(cluster, name))
    const churn = (churner: Talker) => {
      if (isStopped) return
      const lines = Array.from({ length: 50 }, () => {
        const key = `other-${world.integer(0, 3_000)}`
        if (world.chance(0.2)) return `append ${world.pick(kept)} 0 0 1 noreply\r\n+\r\n`
        return world.chance(0.5) ? `set ${key} 0 0 1 noreply\r\nv\r\n` : `delete ${key} noreply\r\n`
      })
      churner.send(lines.join(''))
      world.after(world.between(1, 30), () => churn(churner))
    }
    churners.forEach(churn)
    for (let round = 0; round < 4; round++) {
      const reader = new Talker(cluster, `r${round}`)
      if (world.chance(0.7)) reader.readSlowly()
      if (world.chance(0.5)) {
        const { host } = world.pick(cluster.servers)
        world.after(world.between(0, 100), () => host.pause())
        world.after(world.between(200, 3_000), () => host.resume())
      }
      const list = await reader.ask('lru_crawler metadump all\r\n', /(^|\n)END\r?\n$/)
      if (/SERVER_ERROR/.test(list)) continue
      fullCount++
      const found = list.match(/(?<=key=)kept-\d+/g) ?? []
      expect(found.length).toBe(KEPT)
      expect(new Set(found).size).toBe(KEPT)
      const others = list.match(/(?<=key=)other-\d+/g) ?? []
      expect(new Set(others).size).toBe(others.length)
    }
    isStopped = true
    expect(fullCount).toBeGreaterThan(0)
  },
)
