/**
 * A leader is cut off from the other servers, but not from a proxy, and still believes that it leads
 * when its successor accepts a write. It needs root, for network namespaces.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, expect } from 'vitest'
import { type Machine, Network } from '../stress/torture/netns.ts'
import { type ServerProcess, TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { longTest } from '../support/long.ts'
import { commandPath, kill } from '../support/processes.ts'
import { TextClient } from '../support/text-client.ts'

const PROXY_PORT = 11_211
const HTTP_PORT = 12_211
const ROUNDS = 8

let network: Network | undefined
let cluster: TestCluster | undefined
let proxy: ChildProcess | null = null

afterAll(async () => {
  await kill(proxy)
  await cluster?.stop()
  network?.remove()
})

function connectTo({ place, cport }: Pick<ServerProcess, 'place' | 'cport'>): Promise<TextClient> {
  return eventually('a connection', () => TextClient.connect(cport, place.cip))
}

/** @returns null after an error. */
function read(client: TextClient): Promise<number | null> {
  return new Promise((resolve) => {
    client.send([
      {
        text: 'get k\r\n',
        onReply: (reply) => resolve(reply?.line === 'END' ? Number(reply.hits[0]?.value) : null),
      },
    ])
  })
}

async function oneTripCount({ place }: Machine): Promise<number> {
  const text = await (await fetch(`http://${place.cip}:${HTTP_PORT}/metrics`)).text()
  return Number(/^raftcached_proxy_reads_total\{confirmed_by="client"\} (\d+)/m.exec(text)?.[1])
}

longTest(
  'no read through the proxy returns the old value of a leader that is cut off',
  async () => {
    const links = await Network.create(5)
    network = links
    const [balancer, front, ...machines] = links.machines as [Machine, Machine, ...Machine[]]
    const servers = machines.map(({ place }) => place)
    const running = await TestCluster.launch({ balancer: balancer.place, servers })
    cluster = running
    await running.ready()
    const [path = '', ...words] = [...front.place.command, process.execPath, commandPath('store')]
    const lb = `${balancer.place.cip}:${running.lbcport}`
    const ports = ['--cport', `${PROXY_PORT}`, '--hport', `${HTTP_PORT}`]
    proxy = spawn(path, [...words, 'proxy', '--lb', lb, '--cip', front.place.cip, ...ports], {
      stdio: 'ignore',
    })
    const writer = await connectTo(await running.leader())
    await eventually('the first write', async () => (await writer.set('k', '0')) === 'STORED')

    let written = 0
    let isStopped = false
    const oldValues: string[] = []
    const readers = Array.from({ length: 4 }, async () => {
      const client = await connectTo({ place: front.place, cport: PROXY_PORT })
      while (!isStopped) {
        const least = written
        // Without waiting for the reply, so that reads keep arriving while others are held.
        void read(client).then((value) => {
          if (value !== null && !(value >= least)) oldValues.push(`${value} after ${least}`)
        })
        await delay(10)
      }
      client.close()
    })

    let exposedCount = 0
    for (let round = 1; round <= ROUNDS; round++) {
      const before = await eventually('metrics', async () => (await oneTripCount(front)) + 1)
      await eventually(
        'reads in one round trip',
        async () => (await oneTripCount(front)) > before + 200,
      )
      const leader = await running.leader()
      const machine = machines[running.servers.indexOf(leader)] as Machine
      const others = machines.filter((each) => each !== machine)
      const control = await connectTo(leader)
      const follower = await connectTo(
        running.servers.find((each) => each !== leader) as ServerProcess,
      )
      expect(await control.request('confirm-reads client\r\n')).toMatch(/^CLIENT /)
      // In every other round, the proxy reaches nothing but the old leader.
      const hidden = round % 2 === 0 ? [...others, balancer] : []
      await links.unplug(machine, 'p0')
      for (const other of hidden) await links.mute(front, other, 'c0')
      await eventually('a write', async () => (await follower.set('k', `${round}`)) === 'STORED')
      written = round
      if ((await read(control)) === round - 1) exposedCount++
      await delay(1_000)
      await links.plug(machine, 'p0')
      for (const other of hidden) await links.unmute(front, other, 'c0')
      await running.ready()
      control.close()
      follower.close()
    }
    isStopped = true
    await Promise.all(readers)
    writer.close()
    console.log(`the old leader still had the old value in ${exposedCount} of ${ROUNDS} rounds`)
    expect(oldValues).toEqual([])
    expect(exposedCount).toBeGreaterThan(0)
  },
  300_000,
)
