/** Measures the peak resident memory of a full server, and of a proxy, under several loads. */
import { overflow } from '../cache/overflow.ts'
import { memoryOf } from '../cache/resident.ts'
import { ask } from '../systems/programs.ts'
import { HOST, LIMIT_MIB, type Started, startProxyOf, startServer, VOLATILE } from './servers.ts'

const MIB = 2 ** 20
const CLIENTS = 50
const PAGES = 50_000
const MEGABYTE = 1_000_000

type Load = (target: Started) => Promise<void>

const LOADS: Readonly<Record<string, Load>> = {
  '100 B': sets(100, 100),
  '100 B to 100 kB': sets(100, 100_000),
  '1 MB': sets(MEGABYTE, MEGABYTE),
  'a connection for each page': connections,
  '1 MB over HTTP': puts,
}

/** Yields the rows of a table, in MiB. */
export async function* measurePeaks(build: string): AsyncGenerator<string[]> {
  yield ['load', 'durable', 'volatile', 'proxy']
  for (const [name, load] of Object.entries(LOADS)) {
    const row = [name]
    for (const flags of [[], VOLATILE])
      row.push(await peakOf(await startServer(build, flags), load))
    if (load === puts) row.push('-')
    else {
      const server = await startServer(build, VOLATILE)
      row.push(
        await peakOf(await startProxyOf(build, server), load).finally(() => server.system.stop()),
      )
    }
    yield row
  }
}

async function peakOf(target: Started, load: Load): Promise<string> {
  try {
    await load(target)
    return (memoryOf(target.pid, 'VmHWM') / MIB).toFixed(0)
  } finally {
    await target.system.stop()
  }
}

function sets(min: number, max: number): Load {
  return async ({ system }) => {
    const { errors } = await overflow(system, LIMIT_MIB * MIB, { min, max })
    if (errors.length > 0) throw new Error(`${errors.length} writes failed: ${errors[0]}`)
  }
}

async function connections({ port }: Started): Promise<void> {
  const value = 'v'.repeat(4_000)
  await shared(PAGES, async (number) => {
    const requests = `get session:1\r\nset page:${number} 0 0 ${value.length}\r\n${value}\r\nquit\r\n`
    await ask({ host: HOST, port }, requests, /STORED\r\n$/)
  })
}

async function puts({ port }: Started): Promise<void> {
  const body = Buffer.alloc(MEGABYTE, 'v')
  const keyCount = 2 * LIMIT_MIB
  const urlOf = (number: number) => `http://${HOST}:${port + 1}/v1/keys/key:${number % keyCount}`
  await shared(10 * LIMIT_MIB, async (number) => {
    const response = await fetch(urlOf(number), { method: 'PUT', body })
    const text = await response.text()
    if (!response.ok) throw new Error(`PUT got ${response.status}: ${text}`)
  })
  for (let number = 0; number < keyCount; number++) {
    const response = await fetch(urlOf(number))
    const value = Buffer.from(await response.arrayBuffer())
    if (response.status !== 404 && !value.equals(body))
      throw new Error(`key:${number} has a wrong value`)
  }
}

/** Shares the requests among concurrent clients. */
async function shared(count: number, send: (number: number) => Promise<void>): Promise<void> {
  let next = 0
  async function client(): Promise<void> {
    while (next < count) await send(next++)
  }
  await Promise.all(Array.from({ length: CLIENTS }, client))
}
