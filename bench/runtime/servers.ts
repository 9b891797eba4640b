/** Starts the processes of the runtime benchmark, without flags for Node.js. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../test/support/ports.ts'
import { FixedSystem } from '../systems/fixed-system.ts'
import { ask, Programs, READY_MS } from '../systems/programs.ts'
import type { System } from '../systems/system.ts'

export const HOST = '127.0.0.1'
export const LIMIT_MIB = 64
/** How a takeover sets up a server. */
export const VOLATILE = ['--keep', 'session:', '--cache-mode', '--volatile-cache']

export interface Started {
  readonly system: System
  readonly pid: number
  /** The HTTP port, if any, is the next port. */
  readonly port: number
  /** The time until the first reply. */
  readonly startMs: number
}

type Arguments = readonly (string | number)[]

export async function startNode(
  args: (port: number, directory: string) => Arguments,
): Promise<Started> {
  const port = await freePorts(2)
  const endpoint = { host: HOST, port }
  const programs = new Programs()
  const beganMs = performance.now()
  programs.start('node', process.execPath, (directory) => args(port, directory))
  // `Programs.ready` polls too rarely to time a start.
  while (!(await ask(endpoint, 'get k\r\n', /END\r\n$/).catch(() => null))) {
    if (performance.now() - beganMs > READY_MS)
      throw new Error(`${args(port, '').join(' ')} did not start`)
    await sleep(5)
  }
  const startMs = performance.now() - beganMs
  const system = new FixedSystem({
    name: 'serve',
    protocol: 'memcached',
    programs,
    endpoints: [endpoint],
    roles: {},
  })
  return { system, port, startMs, pid: programs.pidOf('node') }
}

/** @param build The directory of a built checkout. */
export function startServer(build: string, flags: Arguments): Promise<Started> {
  return startNode((port, directory) => {
    const ports = ['-p', port, '--hport', port + 1]
    return [commandOf(build), 'serve', ...ports, '-m', LIMIT_MIB, '--data', directory, ...flags]
  })
}

export function startProxyOf(build: string, server: Started): Promise<Started> {
  return startNode((port) => {
    return [
      commandOf(build),
      'proxy',
      '--server',
      `${HOST}:${server.port}`,
      '--cport',
      port,
      '--hport',
      port + 1,
    ]
  })
}

function commandOf(build: string): string {
  return join(build, 'dist', 'bin', 'store.js')
}
