/** Finds free loopback ports. */
import { createServer } from 'node:net'

/** Concurrent test files get separate ranges, because the ports of a stopped server look free. */
const PORT_RANGES = 3
const PORT_RANGE = 7_000
const FIRST_PORT = 10_000 + PORT_RANGE * (Number(process.env.VITEST_POOL_ID ?? 1) % PORT_RANGES)

/** The first of `count` consecutive free ports, below the ephemeral range. */
export async function freePorts(count: number): Promise<number> {
  for (;;) {
    const first = FIRST_PORT + Math.floor(Math.random() * (PORT_RANGE - count))
    const ports = Array.from({ length: count }, (_, at) => first + at)
    const free = await Promise.all(ports.map(isFree))
    if (free.every(Boolean)) return first
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
