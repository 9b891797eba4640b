/** What each release has stored in test/testdata/release, and how its servers were started. */
import { readdirSync } from 'node:fs'
import { releaseFile } from './files.ts'

/** A cluster or a single server. All its processes were killed. */
export interface StoredStore {
  /** The release's export of it is `NAME.jsonl.gz`. */
  readonly name: string
  /** The arguments of each process. */
  readonly commands: readonly string[]
  /** The flags with which a command reaches it. */
  readonly access: string
  /** Whether it has a majority without its last process. */
  readonly hasSpare?: boolean
  /** It was killed on its way to this many shards. */
  readonly shardCount?: number
  /** The prefix of the keys that this version removes after an outage. */
  readonly cache?: string
  /** The beginnings of lines that `raftcached config` prints. */
  readonly settings?: readonly string[]
}

export interface Release {
  /** The backup is of the first. */
  readonly stores: readonly StoredStore[]
  /** The fields that exports have gained since. */
  readonly laterFields?: readonly string[]
  /** The backup is older than the export, so `backup.txt.gz` lists its items. */
  readonly hasBackupList?: boolean
}

const DEFAULT_PORTS = { cport: 7001, sport: 6001, lbcport: 5002, lbsport: 5001 }
const EARLY_PORTS = { cport: 19701, sport: 19711, lbcport: 19721, lbsport: 19722 }
const TOKEN = '--cluster cluster.token'

/** The data of `raftcached up`. */
function dedicated(serverCount: number, ports = DEFAULT_PORTS, flags = ''): StoredStore {
  const { cport, sport, lbcport, lbsport } = ports
  const servers = Array.from(
    { length: serverCount },
    (_, at) =>
      `addsrv --cport ${cport + at} --sport ${sport + at} --lbport ${lbsport} --data data/srv-${cport + at} ${flags}`,
  )
  const balancer = `addlb --cport ${lbcport} --sport ${lbsport} --data data/lb-${lbcport}`
  return { name: 'items', commands: [balancer, ...servers], access: `--lbport ${lbcport}` }
}

/** @param first The client port, peer port and directory of the first, each without its final 1. */
function members(flags: string, first = { cport: 1121, sport: 600, data: 'member' }): StoredStore {
  const { cport, sport, data } = first
  const commands = [1, 2, 3].map(
    (at) =>
      `serve -p ${cport}${at} --data ${data}${at} --sip 127.0.0.1 --sport ${sport}${at} ${flags}`,
  )
  return { name: 'items', commands, access: `--server 127.0.0.1:${cport}2`, hasSpare: true }
}

function single(flags: string, port = 11311, data = 'serve'): StoredStore {
  const commands = [`serve -p ${port} --data ${data} ${flags}`]
  return { name: 'serve', commands, access: `--server 127.0.0.1:${port}` }
}

/** The stores of packaging/release/fixture/servers.sh. */
function recorded(version: string): Release {
  const flags =
    '-m 8 --keep session: --keep-id {hex:32} --except-suffix :lock --cache-mode --when-full evict'
  const peers =
    '--peers 127.0.0.1:6101,127.0.0.1:6102,127.0.0.1:6103 --cluster-key data/cluster.key'
  // Only 0.9.0 has chosen cache leases for a new cluster. An upgrade must not change the choice.
  const settings = [`reads: ${version === '0.9.0' ? 'cache-lease' : 'quorum'}`]
  const member = members(`${flags} --cluster data/cluster.token`, {
    cport: 1121,
    sport: 600,
    data: 'data/member',
  })
  const peer = members(`${flags} ${peers}`, { cport: 1122, sport: 610, data: 'data/peer' })
  return {
    stores: [
      { ...member, name: 'member', settings },
      { ...peer, name: 'peer', settings },
      { ...single(`${flags} --volatile-cache`, 11231, 'data/single'), name: 'single' },
    ],
    hasBackupList: true,
  }
}

/** The releases that `npm run release` has recorded, the newest last. */
export const VERSIONS = readdirSync(releaseFile('.'))
  .filter((name) => /^\d+\.\d+\.\d+$/.test(name))
  .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))

/** By directory. */
export const RELEASES: Readonly<Record<string, Release>> = {
  e9968e6: {
    stores: [{ ...dedicated(3, EARLY_PORTS), hasSpare: true }],
    laterFields: ['keyBase64', 'transient'],
  },
  '8ffca87': {
    stores: [
      {
        ...dedicated(6, EARLY_PORTS, '--auth-file users'),
        access: `--lbport ${EARLY_PORTS.lbcport} --auth-file login`,
        shardCount: 3,
      },
    ],
  },
  d31fd55: {
    stores: [
      { ...dedicated(9), shardCount: 3, settings: ['evict: page: fragment:', 'keep: page:home'] },
      single('--config memcached.conf'),
    ],
  },
  '5ed72ac': {
    stores: [
      { ...dedicated(6), hasSpare: true, cache: 'page:', settings: ['cache-mode: on'] },
      { ...single('-m 2'), cache: 'page:' },
    ],
  },
  a38a0b3: {
    stores: [
      single('-m 8 --volatile-cache'),
      { ...dedicated(3), hasSpare: true, settings: ['except: session:lock.'] },
    ],
  },
  '4312e6b': {
    stores: [
      { ...members(`-m 2 ${TOKEN}`), settings: ['when-full: evict', 'keep: session: cart:'] },
      {
        ...single('-m 2 --keep session: --cache-mode --when-full evict'),
        settings: ['keep: session: cart:'],
      },
    ],
  },
  ceb7893: { stores: [{ ...members(`-m 2 ${TOKEN}`), settings: ['reads: lease'] }] },
  fa9f6ed: {
    stores: [
      { ...members(`-m 2 ${TOKEN}`), settings: ['reads: lease'] },
      single('-m 8 --keep session: --persist-sessions'),
    ],
  },
  ...Object.fromEntries(VERSIONS.map((version) => [version, recorded(version)])),
}
