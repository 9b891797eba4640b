/**
 * Stands for memcached where a test starts its servers itself: a cluster of three
 * of ours, with the flags that say the same. On the port that the test wants (-p), or
 * at the Unix socket (-s), it passes everything on to the leader, or to a follower
 * (TESTED_ROLE), as soon as there is one. It ends when that server has ended, or when
 * it is told to.
 */
import net from 'node:net'
import { OwnCluster, socketOf } from './servers.ts'

/** Ours for memcached's. */
const FLAGS: Readonly<Record<string, string>> = { '-A': '--enable-shutdown' }

const args = process.argv.slice(2)
const path = valueBehind('-s')
const role = process.env.TESTED_ROLE === 'follower' ? 'follower' : 'leader'
const cluster = new OwnCluster()
let ending: Promise<void> | null = null

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, end)
const server = prepare()
const listener = net.createServer({ pauseOnConnect: true }, (client) => {
  void server.then((where) => relay(client, net.connect(where)))
})
if (path) listener.listen(path)
else listener.listen(Number(valueBehind('-p')), '127.0.0.1')

/** Where the server is that is tested. */
async function prepare(): Promise<net.NetConnectOpts> {
  try {
    const flags = args.flatMap((flag) => FLAGS[flag] ?? [])
    const address = await cluster.prepare(role, { flags })
    cluster.tested?.process?.once('exit', end)
    return path && cluster.tested ? { path: socketOf(cluster.tested) } : address
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : error}\n`)
    return end()
  }
}

function valueBehind(flag: string): string | undefined {
  return args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined
}

function relay(client: net.Socket, server: net.Socket): void {
  for (const [from, to] of [
    [client, server],
    [server, client],
  ] as const) {
    from.pipe(to)
    from.on('error', () => to.destroy())
  }
}

/** Its servers end as well, which is no reason to begin again. */
async function end(): Promise<never> {
  ending ??= cluster.stop()
  await ending
  process.exit()
}
