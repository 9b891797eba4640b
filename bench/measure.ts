/** Shared helpers: filling a store, reading sizes and printing results. */
import net from 'node:net'
import type { ServerProcess } from '../test/support/cluster.ts'
import { eventually } from '../test/support/eventually.ts'
import { readResidentBytes } from './proc.ts'

const PIPELINE = 500

export interface Filling {
  readonly keyCount: number
  readonly valueBytes: number
}

/** Sets `key-0` to `key-<n - 1>` on one pipelined connection. Values start with the key number. */
export async function fill({ cport }: ServerProcess, filling: Filling): Promise<void> {
  const { keyCount, valueBytes } = filling
  const socket = net.connect({ port: cport, host: '127.0.0.1' })
  let pending = 0
  let wake = (): void => {}
  socket.on('data', (chunk) => {
    if (chunk.includes('ERROR')) throw new Error(`filling failed: ${chunk}`)
    for (const byte of chunk) if (byte === 10) pending--
    if (pending < PIPELINE / 2) wake()
  })
  for (let at = 0; at < keyCount; at += PIPELINE) {
    const end = Math.min(at + PIPELINE, keyCount)
    let text = ''
    for (let n = at; n < end; n++) {
      text += `set key-${n} 0 0 ${valueBytes}\r\n${valueFor(n, valueBytes)}\r\n`
    }
    pending += end - at
    socket.write(text)
    while (pending >= PIPELINE / 2) await new Promise<void>((resolve) => (wake = resolve))
  }
  await eventually('all is filled', () => pending === 0)
  socket.destroy()
}

function valueFor(n: number, valueBytes: number): string {
  return String(n).padStart(10, '0').padEnd(valueBytes, 'v')
}

/** Resident memory of a server, from /proc. */
export function rssOf({ process }: ServerProcess): number {
  return readResidentBytes(process?.pid as number)
}

export function mib(bytes = 0): string {
  return `${Math.round(bytes / 1024 / 1024)} MiB`
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`
}

export function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
