/** The servers that are restarted: their command lines, and the requests that they understand. */
import { commandPath } from '../../test/support/processes.ts'
import { redisRequest, setRequest } from '../cache/connection.ts'
import { assertFull } from '../full-cache.ts'

export interface Dialect {
  readonly set: (key: string, value: string) => string
  readonly stored: string
  readonly lookUp: (key: string) => string
  readonly hit: string
  readonly miss: string
  readonly assertFull?: typeof assertFull
}

export interface Restarted {
  readonly title: string
  /** Runs in an empty directory. */
  readonly command: (port: number, limitMib: number) => string[]
  readonly dialect: Dialect
}

const MEMCACHED: Dialect = {
  set: setRequest,
  stored: 'STORED',
  lookUp: (key) => `mg ${key}\r\n`,
  hit: 'HD',
  miss: 'EN',
  assertFull,
}

const REDIS: Dialect = {
  set: redisRequest,
  stored: '+OK',
  lookUp: (key) => `EXISTS ${key}\r\n`,
  hit: ':1',
  miss: ':0',
}

export const RESTARTED: Readonly<Record<string, Restarted>> = {
  volatile: {
    title: 'Volatile cache',
    command: (port, limitMib) => [...serveCommand(port, limitMib), '--volatile-cache'],
    dialect: MEMCACHED,
  },
  cache: { title: 'Cache mode', command: serveCommand, dialect: MEMCACHED },
  redis: { title: 'Redis', command: redisCommand, dialect: REDIS },
}

function serveCommand(port: number, limitMib: number): string[] {
  const place = ['-p', `${port}`, '--hport', '0', '--data', 'data']
  const settings = [
    '-m',
    `${limitMib}`,
    '--keep',
    'session:',
    '--cache-mode',
    '--when-full',
    'evict',
  ]
  return [process.execPath, commandPath('raftcached'), 'serve', ...place, ...settings]
}

function redisCommand(port: number, limitMib: number): string[] {
  const durability = ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always']
  const eviction = ['--maxmemory', `${limitMib}mb`, '--maxmemory-policy', 'allkeys-lru']
  return ['redis-server', '--bind', '127.0.0.1', '--port', `${port}`, ...durability, ...eviction]
}
