/**
 * Redis with `appendfsync always`, alone or with two replicas. Snapshots and the delay before the
 * initial replica sync are disabled; other settings are the defaults.
 *
 * Redis does not wait for its replicas, which fall behind under large sets. `redis wait` is closer to a
 * majority, but even `WAIT` does not promise that the replica has synced the write.
 */

import { eventually } from '../../test/support/eventually.ts'
import { freePorts } from '../../test/support/ports.ts'
import type { Endpoint } from '../load/job.ts'
import { SyncingSystem } from './fixed-system.ts'
import { ask, findProgram, Programs, READY_MS } from './programs.ts'
import { type System, UnavailableError } from './system.ts'

const HOST = '127.0.0.1'
const ROLES = { master: 'master', 'replica-1': 'replica', 'replica-2': 'replica' }

class ReplicatedRedis extends SyncingSystem {
  async catchUp(): Promise<number> {
    const readOffsets = () => Promise.all(this.endpoints().map(replicationOffset))
    const offsets = await eventually('the offsets of Redis', readOffsets, READY_MS)
    const [written = 0] = offsets
    const haveAll = async () => Math.min(...(await readOffsets())) >= written
    await eventually('the replicas of Redis catch up', haveAll, READY_MS)
    return written - Math.min(...offsets)
  }
}

export async function startRedis(
  system: 'redis' | 'redis wait' | 'redis alone',
  ...flags: string[]
): Promise<System> {
  const roles = system === 'redis alone' ? { master: ROLES.master } : ROLES
  const names = Object.keys(roles)
  const path = findProgram('redis-server')
  if (path === null) throw new UnavailableError('redis-server is not installed')
  const firstPort = await freePorts(names.length)
  const programs = new Programs('SIGTERM')
  try {
    for (const [k, name] of names.entries()) {
      programs.start(name, path, (directory) => [
        '--bind',
        HOST,
        '--port',
        firstPort + k,
        '--dir',
        directory,
        '--save',
        '',
        '--appendonly',
        'yes',
        '--appendfsync',
        'always',
        '--repl-diskless-sync-delay',
        0,
        ...(k === 0 ? [] : ['--replicaof', `${HOST} ${firstPort}`]),
        ...flags,
      ])
    }
    const master = { host: HOST, port: firstPort }
    const replicas = names.slice(1).map((_, k) => ({ host: HOST, port: firstPort + 1 + k }))
    await programs.ready('Redis', () => ask(master, 'PING\r\n', /PONG\r\n/))
    await programs.ready('the replicas of Redis', () => areFollowing(replicas))
    const Redis = replicas.length > 0 ? ReplicatedRedis : SyncingSystem
    return new Redis({
      name: system,
      protocol: system === 'redis wait' ? system : 'redis',
      programs,
      endpoints: [master, ...replicas],
      roles,
    })
  } catch (error) {
    await programs.stop()
    throw error
  }
}

async function areFollowing(replicas: readonly Endpoint[]): Promise<boolean> {
  const answers = await Promise.all(replicas.map(replicationInfo))
  return answers.every((answer) => answer.includes('master_link_status:up'))
}

/** The bytes of the replication stream that a master has written, or that a replica has applied. */
async function replicationOffset(server: Endpoint): Promise<number> {
  return Number(/master_repl_offset:(\d+)/.exec(await replicationInfo(server))?.[1])
}

function replicationInfo(server: Endpoint): Promise<string> {
  return ask(server, 'INFO replication\r\n', /histlen:\d+\r\n/)
}
