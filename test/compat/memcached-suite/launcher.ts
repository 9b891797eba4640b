/**
 * Replaces memcached for tests that start their own server. It starts a three-server cluster with
 * equivalent flags, and pipes the requested port (-p) or Unix socket (-s) to the leader, a
 * follower or a proxy (TESTED_ROLE). It exits when that process does, or on a signal.
 */
import net from 'node:net'
import { OWN_ROLES, OwnCluster } from './servers.ts'

/** Maps memcached's flags to ours. */
const FLAGS: Readonly<Record<string, string>> = { '-A': '--enable-shutdown' }

const args = process.argv.slice(2)
const path = valueAfter('-s')
const role = OWN_ROLES.find((known) => known === process.env.TESTED_ROLE) ?? 'leader'
const cluster = new OwnCluster([role])
let ending: Promise<void> | null = null

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, end)
const server = prepare()
const listener = net.createServer({ pauseOnConnect: true }, (client) => {
  void server.then((where) => pipeBothWays(client, net.connect(where)))
})
if (path) listener.listen(path)
else listener.listen(Number(valueAfter('-p')), '127.0.0.1')

/** @returns the address of the server under test. */
async function prepare(): Promise<net.NetConnectOpts> {
  try {
    const flags = args.flatMap((flag) => FLAGS[flag] ?? [])
    const address = await cluster.prepare(role, { flags })
    cluster.tested?.process?.once('exit', end)
    return path && cluster.tested ? { path: cluster.tested.socket } : address
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : error}\n`)
    return end()
  }
}

function valueAfter(flag: string): string | undefined {
  return args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined
}

function pipeBothWays(client: net.Socket, server: net.Socket): void {
  for (const [from, to] of [
    [client, server],
    [server, client],
  ] as const) {
    from.pipe(to)
    from.on('error', () => to.destroy())
  }
}

/** Idempotent, because stopping the servers calls it again. */
async function end(): Promise<never> {
  ending ??= cluster.stop()
  await ending
  process.exit()
}
