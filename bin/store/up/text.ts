/** The messages of `raftcached up`: a description of the cluster, and commands to try. */

import { resolve } from 'node:path'
import { addressText, isWildcardAddress } from '../../../src/io/io.ts'
import type { UpOptions } from '../../../src/options/table.ts'
import type { ClusterStatus } from '../../../src/protocol/cluster/status.ts'
import { shellWord } from '../../../src/protocol/words.ts'
import { programCommand } from '../../lib/command-line.ts'
import { portsOf } from './server-ports.ts'
import { describeSafety, shardLayoutOf } from './shard-plan.ts'

export function greeting(options: UpOptions): string {
  const { servers, data } = options
  const start = `Starting ${servers} servers, with their data and logs in ${resolve(data)}`
  return [start, ...describeLayout(options)].join('\n')
}

/** The first lines: the proxy's address, if there is one, and the shard layout. */
export function describeLayout(options: UpOptions): string[] {
  const { cip, proxy: port } = options
  const address = port ? addressText({ host: localHostOf(cip), port }) : null
  const proxy = address
    ? [`Point memcached clients at ${address}, which reaches whichever servers are running.`]
    : []
  return [...proxy, ...describeShards(options)]
}

/** One line on the shard layout and its fault tolerance; none unless flags chose the layout. */
function describeShards(options: UpOptions): string[] {
  if (options.shards === undefined && options.copies === undefined) return []
  const division = shardLayoutOf(options)
  const { shards } = division
  const safety = describeSafety(division)
  const parts = shards === 1 ? '' : `${shards} shards, each with a part of the keys. `
  return [`${parts}${safety[0]?.toUpperCase()}${safety.slice(1)}.`]
}

/** @param status null if the load balancer does not answer. */
export function describeStartup(
  isStarted: boolean,
  status: ClusterStatus | null,
  { servers }: UpOptions,
): string {
  if (!isStarted || !status) return 'the servers are still starting'
  const { whyNoLeader, members } = status
  if (whyNoLeader !== null) return `waiting for a majority of the servers: ${whyNoLeader}`
  const joined = members.filter(({ alive, voter }) => alive && voter).length
  return `${joined} of ${servers} servers are ready`
}

/** The members and their roles, by the names that they have in the data directory. */
export function describeMembers({ members, leader, shards }: ClusterStatus): string {
  const rows = members.map(({ id, cip, cport, alive }) => {
    const own = shards?.find((shard) => shard.members.includes(id))
    const isLeader = id === (own ? own.leader : leader)
    const notes = [...(own ? [`shard ${own.shard}`] : []), ...(isLeader ? ['leader'] : [])]
    const state = [alive === false ? 'does not answer' : 'running', ...notes].join(', ')
    return [`srv-${cport}`, addressText({ host: cip, port: cport }), state]
  })
  const width = (at: number) => Math.max(...rows.map((row) => row[at]?.length ?? 0))
  const [names, addresses] = [width(0), width(1)]
  const lines = rows.map(([name = '', address = '', role]) => {
    return `  ${name.padEnd(names)}  ${address.padEnd(addresses)}  ${role}\n`
  })
  return lines.join('')
}

/** The TLS flags that a local command needs to connect to the cluster. */
function tlsFlags({ tlsCert, tlsKey = '', tlsCa }: UpOptions): string {
  if (tlsCert === undefined) return ''
  const [ca, cert, key] = [tlsCa ?? tlsCert, tlsCert, tlsKey].map((path) =>
    shellWord(resolve(path)),
  )
  return ` --tls-ca ${ca}${tlsCa === undefined ? '' : ` --tls-cert ${cert} --tls-key ${key}`}`
}

/**
 * @param mayLogIn False if the auth file has only a hash of its first user's password.
 * @param pagePort The web page's port; null if there is none.
 */
export function examples(
  options: UpOptions,
  isOnTerminal: boolean,
  mayLogIn = true,
  pagePort: number | null = null,
): string {
  const { data, cip, cport, lbcport, authFile } = options
  const host = localHostOf(cip)
  const file = mayLogIn ? shellWord(resolve(authFile ?? '')) : 'LOGIN'
  const login = `${authFile === undefined ? '' : ` --auth-file ${file}`}${tlsFlags(options)}`
  const flags = [
    ...(host === '127.0.0.1' ? [] : [` --lbip ${host}`]),
    ...(lbcport === 5002 ? [] : [` --lbport ${lbcport}`]),
    login,
  ].join('')
  const program = programCommand()
  const client = `${program} client`
  const status = isOnTerminal ? [`  ${program} status --watch${flags}`] : []
  const plain = `  printf 'set k 0 0 5\\r\\nhello\\r\\nget k\\r\\n' | nc -q1 ${host} ${options.proxy || cport}`
  const scheme = options.tlsCert === undefined ? 'http' : 'https'
  const logs = `Each server has a log, such as ${resolve(data)}/srv-${cport}.log`
  return [
    ...(pagePort === null
      ? []
      : [`Web page: ${scheme}://${addressText({ host, port: pagePort })}/`, '']),
    isOnTerminal ? 'Try, in another terminal:' : 'Try:',
    `  ${client} set greeting hello${flags}`,
    `  ${client} get greeting${flags}`,
    ...status,
    ...(login ? [] : [plain]),
    ...(mayLogIn ? [] : ['LOGIN is a file with a line user:password.']),
    '',
    ...(isOnTerminal ? [logs] : []),
    ...elsewhere(options),
    'Press Ctrl-C to stop the cluster.',
  ].join('\n')
}

/** How to reach the cluster from other machines. */
function elsewhere(options: UpOptions): string[] {
  const { cip, advertiseCip, cport, lbcport, authFile } = options
  if (!isWildcardAddress(cip)) return []
  const where = advertiseCip ?? 'any address of this one'
  const ports = `ports ${cport} to ${portsOf(options).at(-1)}, and ${lbcport}`
  const who =
    authFile === undefined
      ? ['Every client has full access: use --auth-file to require a login.']
      : []
  return [`Other machines reach it at ${where}, ${ports}.`, ...who]
}

/** The host at which this machine reaches a server that listens on `cip`. */
export function localHostOf(cip: string): string {
  return isWildcardAddress(cip) ? '127.0.0.1' : cip
}
