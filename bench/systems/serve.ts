/** `store serve` with default settings, except for enough memory for every row. */
import { freePorts } from '../../test/support/ports.ts'
import { commandPath } from '../../test/support/processes.ts'
import { SyncingSystem } from './fixed-system.ts'
import { ask, Programs } from './programs.ts'
import type { System } from './system.ts'

export async function startServe(memoryMib = 1024, ...flags: string[]): Promise<System> {
  const endpoint = { host: '127.0.0.1', port: await freePorts(1) }
  const programs = new Programs()
  try {
    const options = ['-p', endpoint.port, '-m', memoryMib, '--hport', 0, ...flags]
    programs.start('serve', process.execPath, (directory) => {
      return [commandPath('store'), 'serve', ...options, '--data', directory]
    })
    await programs.ready('store serve answers', () => ask(endpoint, 'get k\r\n', /END\r\n$/))
    return new SyncingSystem({
      name: 'serve',
      protocol: 'memcached',
      programs,
      endpoints: [endpoint],
      roles: { serve: 'server' },
    })
  } catch (error) {
    await programs.stop()
    throw error
  }
}
