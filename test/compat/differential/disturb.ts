/**
 * Disturbs a cluster in ways that its clients must not notice: transfers leadership, kills a server
 * (which returns by snapshot if log segments are small), and alternates between one shard and two.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { TestCluster } from '../../support/cluster.ts'
import { TextClient } from '../../support/text-client.ts'

const PAUSE_MS = 1_000

/**
 * @param sparedPort The client port of the server under test, which is never killed.
 * @returns a function that stops the disturbances after the current one.
 */
export function disturb(
  cluster: TestCluster,
  sparedPort: number,
  print: (line: string) => void,
): () => Promise<void> {
  let isStopped = false
  const askLeader = async (request: (id: string | null) => string) => {
    const { place, cport } = await cluster.leader()
    const client = await TextClient.connect(cport, place.cip)
    if (!client) return 'unreachable'
    const line = await client.request(`${request((await cluster.status()).leader)}\r\n`)
    client.close()
    return line
  }
  const reshard = async (count: number) => {
    while (!isStopped && !(await askLeader(() => `shard-count ${count}`)).startsWith('done')) {
      await sleep(PAUSE_MS / 4)
    }
  }
  const restart = async () => {
    await cluster.ready() // just after a shrink, the shard has two voters and needs both
    const leader = await cluster.leader()
    const others = cluster.servers.filter(({ cport }) => cport !== sparedPort)
    const server = others.find((each) => each === leader) ?? others[0]
    if (!server) return
    await cluster.killServer(server)
    await sleep(3 * PAUSE_MS)
    cluster.startServer(server)
    await cluster.ready()
  }
  const steps = Object.entries({
    'killed and restarted a server': restart,
    'transferred leadership': () => askLeader((id) => `hand-over ${id}`),
    'resharded to 2': () => reshard(2),
    'resharded to 1': () => reshard(1),
  })
  const running = (async () => {
    while (!isStopped) {
      for (const [what, step] of steps) {
        await sleep(PAUSE_MS)
        if (!isStopped) await step()
        if (!isStopped) print(what)
      }
    }
  })().catch((error) => print(`the disturbances have stopped: ${error}`))
  return () => {
    isStopped = true
    return running
  }
}
