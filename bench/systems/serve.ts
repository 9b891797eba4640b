/** `raftcached serve` with default settings, except for enough memory for every row. */
import { freePorts } from '../../test/support/ports.ts'
import { commandPath } from '../../test/support/processes.ts'
import { FixedSystem } from './fixed-system.ts'
import { ask, Programs } from './programs.ts'
import { countLogSyncs } from './raftcached.ts'
import type { System } from './system.ts'

class ServeSystem extends FixedSystem {
  override syncCount(): Promise<number | null> {
    return countLogSyncs(this.endpoints())
  }
}

export function startServe(memoryMib = 1024, ...flags: string[]): Promise<System> {
  return startServeOf(commandPath('store'), memoryMib, flags)
}

/** @param program The `store` program of any build. */
export async function startServeOf(
  program: string,
  memoryMib = 1024,
  flags: readonly string[] = [],
): Promise<System> {
  const endpoint = { host: '127.0.0.1', port: await freePorts(1) }
  const programs = new Programs()
  try {
    const options = ['-p', endpoint.port, '-m', memoryMib, '--hport', 0, ...flags]
    programs.start('serve', process.execPath, (directory) => {
      return [program, 'serve', ...options, '--data', directory]
    })
    await programs.ready('raftcached serve answers', () => ask(endpoint, 'get k\r\n', /END\r\n$/))
    return new ServeSystem({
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
