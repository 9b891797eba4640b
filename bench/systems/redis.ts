/**
 * Redis with `appendfsync always`, alone or with two asynchronous replicas. Snapshots and the delay before the
 * initial replica sync are disabled; other settings are the defaults.
 */

import { freePorts } from '../../test/support/ports.ts'
import type { Endpoint } from '../load/job.ts'
import { SyncingSystem } from './fixed-system.ts'
import { ask, findProgram, Programs } from './programs.ts'
import { type System, UnavailableError } from './system.ts'

const HOST = '127.0.0.1'
const ROLES = { master: 'master', 'replica-1': 'replica', 'replica-2': 'replica' }

export async function startRedis(
  system: 'redis' | 'redis alone',
  ...flags: string[]
): Promise<System> {
  const roles = system === 'redis' ? ROLES : { master: ROLES.master }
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
    return new SyncingSystem({
      name: system,
      protocol: 'redis',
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
  const info = 'INFO replication\r\n'
  const answers = await Promise.all(
    replicas.map((replica) => ask(replica, info, /histlen:\d+\r\n/)),
  )
  return answers.every((answer) => answer.includes('master_link_status:up'))
}
