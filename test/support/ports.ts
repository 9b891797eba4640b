/** Finds free loopback ports. */
import { createServer } from 'node:net'

/** Concurrent test files get separate ranges, because the ports of a stopped server look free. */
const PORT_RANGES = 4
const PORT_RANGE = 5_500
/** The release gate runs several processes of vitest, and numbers their workers from FIRST_WORKER. */
const WORKER = Number(process.env.FIRST_WORKER ?? 0) + Number(process.env.VITEST_POOL_ID ?? 1)
const FIRST_PORT = 10_000 + PORT_RANGE * (WORKER % PORT_RANGES)
/** Left free after each block, for processes that derive further ports from theirs. */
const PORTS_BETWEEN = 32

/** Ports are taken in turn, because those that a test has not bound yet also look free. */
let nextOffset = Math.floor(Math.random() * PORT_RANGE)

/** The first of `count` consecutive free ports, below the ephemeral range. */
export async function freePorts(count: number): Promise<number> {
  for (;;) {
    if (nextOffset + count > PORT_RANGE) nextOffset = 0
    const first = FIRST_PORT + nextOffset
    nextOffset += count + PORTS_BETWEEN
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
