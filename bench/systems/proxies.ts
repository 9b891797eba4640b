/**
 * The fronts of a running cluster: its proxy, its library, and twemproxy (Debian's nutcracker).
 * twemproxy hashes keys over all servers, because it cannot know which server leads.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Place } from '../../test/support/cluster.ts'
import { freePorts } from '../../test/support/ports.ts'
import { commandPath } from '../../test/support/processes.ts'
import type { Endpoint } from '../load/job.ts'
import { FixedSystem } from './fixed-system.ts'
import { ask, findProgram, Programs } from './programs.ts'
import { type FrontName, type StartOptions, type System, UnavailableError } from './system.ts'

const HOST = '127.0.0.1'

/** @param place How to run another build's proxy. */
export async function startProxy(
  name: FrontName,
  { servers = [] }: Pick<StartOptions, 'servers'>,
  place?: Place | null,
): Promise<System> {
  const port = await freePorts(1)
  const list = servers.map(addressOf).join(',')
  const [path = '', ...words] = [...(place?.command ?? []), process.execPath, commandPath('store')]
  const args = [...words, 'proxy', '--server', list, '--cport', port, '--hport', 0]
  return start(name, path, port, () => args)
}

/** The library runs in the load generator, so it has no process of its own. */
export async function startLibrary(
  name: FrontName,
  { servers = [] }: StartOptions,
): Promise<System> {
  const endpoints = [servers[0] as Endpoint] as const
  return new FixedSystem({
    name,
    protocol: 'library',
    programs: new Programs(),
    endpoints,
    roles: {},
  })
}

/** It hashes keys over all servers, as it would for memcached: it cannot know which one leads. */
export async function startTwemproxy({ servers = [] }: StartOptions): Promise<System> {
  const path = findProgram('nutcracker')
  if (path === null) throw new UnavailableError('nutcracker is not installed')
  const port = await freePorts(2)
  return start('twemproxy', path, port, (directory) => {
    const file = join(directory, 'nutcracker.yml')
    const lines = servers.map((server) => `   - ${addressOf(server)}:1\n`)
    writeFileSync(file, `bench:\n  listen: ${HOST}:${port}\n  servers:\n${lines.join('')}`)
    return ['-c', file, '-a', HOST, '-s', port + 1]
  })
}

async function start(
  name: FrontName,
  path: string,
  port: number,
  args: (directory: string) => readonly (string | number)[],
): Promise<System> {
  const endpoint = { host: HOST, port }
  const programs = new Programs()
  try {
    programs.start(name, path, args)
    await programs.ready(`${name} answers`, () => ask(endpoint, 'get k\r\n', /END\r\n$/))
    const roles = { [name]: 'proxy' }
    return new FixedSystem({ name, protocol: 'memcached', programs, endpoints: [endpoint], roles })
  } catch (error) {
    await programs.stop()
    throw error
  }
}

function addressOf({ host, port }: Endpoint): string {
  return `${host}:${port}`
}
