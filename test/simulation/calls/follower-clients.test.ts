/** Memcached clients at followers get exactly the expected replies while leaders are killed. */
import { expect } from 'vitest'
import { longTest } from '../../support/long.ts'
import { CLIENT_PORT, type ServerProcess } from '../harness/clusters/processes.ts'
import type { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds, started } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'

const seeds = chosenSeeds(1)

class PlainClient {
  readonly wrong: string[] = []
  count = 0
  isStopped = false
  readonly #cluster: SmallCluster
  readonly #key: string
  readonly #valueBytes: number
  readonly #stream
  #got = ''
  #expected = ''
  #request = ''
  #value = ''
  #sentMs = 0

  constructor(
    cluster: SmallCluster,
    host: Host,
    server: ServerProcess,
    key: string,
    bytes: number,
  ) {
    this.#cluster = cluster
    this.#key = key
    this.#valueBytes = bytes
    const address = { host: server.host.name, port: CLIENT_PORT }
    this.#stream = host.boot().network.connect(address, {
      onData: (chunk) => this.#take(chunk.toString('latin1')),
      onEnd: () => this.wrong.push('ended'),
      onClose: () => this.wrong.push('closed'),
    })
    this.#next()
  }

  get isWaiting(): boolean {
    return this.#expected !== ''
  }

  #take(text: string): void {
    this.#got += text
    const isError = /^(SERVER_ERROR|CLIENT_ERROR|ERROR).*\r\n/.test(this.#got)
    if (
      this.#got.length < this.#expected.length &&
      !isError &&
      !/^(EN|NF|NS|EX|END|NOT_\w+)\r\n$/.test(this.#got)
    )
      return
    if (this.#got !== this.#expected) {
      const took = (this.#cluster.world.nowMs - this.#sentMs).toFixed()
      this.wrong.push(
        `${this.#request.slice(0, 60)} -> ${this.#got.slice(0, 160)}, not ${this.#expected.slice(0, 60)} (${took} ms)`,
      )
      this.isStopped = true
    }
    this.#got = ''
    this.#expected = ''
    this.count++
    this.#cluster.world.after(this.#cluster.world.between(0, 5), () => this.#next())
  }

  #next(): void {
    if (this.isStopped) return
    const { world } = this.#cluster
    const key = this.#key
    const value = this.#value
    const ttl = 1_000 + this.count
    const piece = `${this.count};`
    const ask = (request: string, expected: string, after = value) => {
      this.#request = request
      this.#expected = expected
      this.#value = after
      this.#sentMs = world.nowMs
      this.#stream.write(request)
    }
    if (value === '' || value.length > this.#valueBytes + 1_000) {
      const made = 'v'.repeat(this.#valueBytes)
      return ask(`set ${key} 0 0 ${made.length}\r\n${made}\r\n`, 'STORED\r\n', made)
    }
    const line = `VALUE ${key} 0 ${value.length}\r\n${value}\r\nEND\r\n`
    switch (world.integer(0, 7)) {
      case 0:
        return ask(`append ${key} 0 0 ${piece.length}\r\n${piece}\r\n`, 'STORED\r\n', value + piece)
      case 1:
        return ask(`get ${key}\r\n`, line)
      case 2:
        return ask(`mg ${key} v T${ttl}\r\n`, `VA ${value.length}\r\n${value}\r\n`)
      case 3:
        return ask(`ms ${key} ${piece.length} MA\r\n${piece}\r\n`, 'HD\r\n', value + piece)
      case 4:
        return ask(`ma ${key}n N0 J${this.count} D0 v\r\n`, this.#sum())
      default:
        return ask(`gat ${ttl} ${key}\r\n`, line)
    }
  }

  #made: string | null = null
  #sum(): string {
    this.#made ??= String(this.count)
    return `VA ${this.#made.length}\r\n${this.#made}\r\n`
  }
}

longTest.each(seeds)(
  'memcached clients get the expected replies while leaders die: seed %d',
  async (seed) => {
    const cluster = await started(
      { requestTimeoutMs: 20_000, segmentBytes: seed % 2 ? 1e6 : 4_000 },
      seed,
    )
    const { world, network } = cluster
    const valueBytes = [10, 3_000, 100_000][seed % 3] as number
    const counts: number[] = []
    const wrong: string[] = []
    for (let death = 0; death < 6; death++) {
      const { leader } = cluster
      if (!leader) throw new Error('there is no leader')
      const others = cluster.servers.filter((server) => server !== leader)
      const clients = Array.from({ length: 8 }, (_, at) => {
        const host = new Host(world, network, `c${death}-${at}`)
        const server = others[at % 2] as ServerProcess
        return new PlainClient(cluster, host, server, `k${death}-${at}`, valueBytes)
      })
      await cluster.pass(world.between(100, 300))
      leader.kill(500)
      await cluster.pass(3_000)
      for (const client of clients) client.isStopped = true
      await cluster.pass(2_000)
      for (const client of clients) {
        if (client.isWaiting) wrong.push('no answer')
        wrong.push(...client.wrong)
        counts.push(client.count)
      }
    }
    expect(wrong).toEqual([])
    expect(Math.min(...counts)).toBeGreaterThan(10)
  },
)
