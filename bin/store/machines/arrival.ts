/** The three ways in which a joining machine hands its port to the new member, and brings its sessions along. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import type { ClientSecurity, ClusterAccess } from '../../../src/admin/cluster.ts'
import { pauseText } from '../../../src/admin/format.ts'
import { assertFree } from '../../../src/io/free-addresses.ts'
import { listenerText } from '../../../src/io/listen-points.ts'
import { socketDropIn } from '../../../src/procedures/units.ts'
import {
  describeList,
  type EvictionLists,
  prefixesOf,
} from '../../../src/protocol/cluster/eviction-settings.ts'
import { counted, shellWord } from '../../../src/protocol/words.ts'
import type { Peer } from '../../../src/transfer/memcached/peer.ts'
import { listsIn, selectForJoin, selectKept } from '../../../src/transfer/memcached/selection.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { examineMemcached, moveSocket } from '../takeover/addresses.ts'
import { APPLIED_CONFIG, readText, SOCKET_DROP_IN, writeText } from '../takeover/files.ts'
import { assertReplaceable, CONFIG_FILE, readConfig } from '../takeover/memcached.ts'
import { askStats, localAccess, STAGED_SOCKET, storeOf } from '../takeover/store.ts'
import {
  enableRaftcached,
  MEMCACHED,
  reload,
  rememberBoundUnits,
  restartService,
  SERVICE,
  SOCKET,
  STOP_AT_ONCE,
  stopAlone,
  systemctl,
} from '../takeover/systemd.ts'
import { say, type Takeover, WORK_DIRECTORY } from '../takeover/takeover.ts'
import { reportSwitch, Transfer } from '../takeover/transfer.ts'
import { serviceListener, serviceOptions } from './service.ts'

/** It outlasts the command: a new copy would bring back the keys that were deleted since the first. */
const STATE_DIRECTORY = '/var/lib/raftcached-join'

export interface Arriving {
  readonly takeover: Takeover
  readonly cluster: ClusterAccess
  readonly clusterId: string
  readonly mayCopy: boolean
  /** Makes the next start of the service that of a member. */
  readonly enter: () => Promise<void>
}

export async function arriveEmpty({ enter }: Arriving): Promise<void> {
  if (existsSync(CONFIG_FILE) && !existsSync(SOCKET_DROP_IN))
    await moveSocket(await serviceOptions(), readFileSync(CONFIG_FILE))
  const listener = await serviceListener()
  await assertFree(typeof listener === 'string' ? [] : [listener]).catch(() => {
    throw new Error(
      `a process other than ${MEMCACHED} holds ${listenerText(listener)}: stop it, and copy its sessions later with raftcached client import --from-memcached HOST:PORT`,
    )
  })
  await enter()
  await openSocket()
}

/** As in a takeover, the writes of the last moments can be lost. */
export async function arriveFromMemcached(arriving: Arriving): Promise<void> {
  const { takeover, enter } = arriving
  await assertReplaceable()
  const { memcached, listeners } = await examineMemcached(takeover, await readConfig())
  const path = listeners.find((each) => typeof each === 'string')
  const transfer = await startCopy(arriving, memcached, null)
  await writeText(APPLIED_CONFIG, readText(CONFIG_FILE))
  await writeText(
    SOCKET_DROP_IN,
    socketDropIn(listeners, path === undefined ? null : statSync(path)),
  )
  chmodSync(SOCKET_DROP_IN, 0o644)
  takeover.defer(await rememberBoundUnits())
  takeover.override(MEMCACHED, ...STOP_AT_ONCE)
  await reload()
  takeover.assertNotInterrupted()
  await enter()
  const close = (): Promise<unknown> => {
    takeover.holdMemcached(true)
    return stopAlone(MEMCACHED)
  }
  const open = (): Promise<void> => {
    takeover.removeOverride(MEMCACHED)
    return openSocket()
  }
  if (!transfer) return close().then(open)
  const times = await transfer.switchOver(close, open)
  reportCopy(transfer)
  reportSwitch(times)
}

/**
 * No acknowledged write is lost: for the last pass, the server restarts on a private socket, while its
 * clients wait in the backlog.
 */
export async function arriveFromServer(
  arriving: Arriving,
  security: ClientSecurity,
): Promise<void> {
  const { takeover, enter } = arriving
  const access = { ...localAccess(await serviceListener(), security) }
  const source = storeOf(takeover, access)
  const transfer = await startCopy(arriving, source, listsIn(await askStats(source, 'settings')))
  const variables = `${WORK_DIRECTORY}/private.env`
  takeover.override(SERVICE, `EnvironmentFile=-${variables}`)
  await reload()
  takeover.assertNotInterrupted()
  const pausedMs = io.clock.monotonicMs()
  try {
    if (transfer) {
      source.close()
      writeFileSync(variables, `LISTEN_FDS=0\nRAFTCACHED_UNIX_SOCKET=${STAGED_SOCKET}\n`)
      await restartService()
      Object.assign(access, localAccess(STAGED_SOCKET, { ...security, tls: null }))
      await transfer.finish()
      reportCopy(transfer)
    }
    await enter()
  } finally {
    source.close()
    rmSync(variables, { force: true })
    await restartService()
  }
  say(`Clients waited for at most ${pauseText(io.clock.monotonicMs() - pausedMs)}.`)
}

async function openSocket(): Promise<void> {
  await enableRaftcached()
  await systemctl('start', SOCKET)
}

/** @param ownLists Those of a source that is a raftcached server. */
async function startCopy(
  { takeover, cluster, clusterId, mayCopy }: Arriving,
  source: Peer,
  ownLists: EvictionLists | null,
): Promise<Transfer | null> {
  if (!mayCopy) {
    say("This machine's items came from the cluster, and may be outdated, so they are not copied.")
    return null
  }
  const target = storeOf(takeover, cluster)
  const lists = listsIn(await askStats(target, 'settings'))
  const kept = selectKept(lists)
  for (const word of ownLists?.keep ?? []) {
    if (prefixesOf([word]).every(kept.includes)) continue
    printWarning(
      `the cluster can evict ${describeList([word])}, which this server keeps: run raftcached config keep --add ${shellWord(describeList([word]))}`,
    )
  }
  say('Copying the sessions to the cluster; a key that the cluster has wins')
  mkdirSync(STATE_DIRECTORY, { recursive: true, mode: 0o700 })
  const selection = selectForJoin(lists, ownLists)
  return Transfer.start(takeover, {
    source,
    target,
    selection,
    statePath: `${STATE_DIRECTORY}/${clusterId}`,
  })
}

function reportCopy({ keyCount }: Transfer): void {
  say(`This machine has brought ${counted(keyCount, 'key')} along.`)
}

export function forgetCopy(): void {
  rmSync(STATE_DIRECTORY, { recursive: true, force: true })
}
