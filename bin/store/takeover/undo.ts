/** Moves the machine from raftcached back to memcached. */

import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { explain } from '../../../src/admin/explain.ts'
import { type ListenPoint, listenerText, parseListener } from '../../../src/io/listen-points.ts'
import { counted } from '../../../src/protocol/words.ts'
import { REMOVED_MARKER } from '../../../src/server/token/directory.ts'
import { planDeparture } from '../machines/departure.ts'
import { COPIED_FROM_FILE, forgetCluster, serviceToken } from '../machines/service.ts'
import { writeText } from './files.ts'
import {
  awaitMemcached,
  CONFIG_FILE,
  firstListener,
  memcachedAt,
  readConfig,
  WRAPPER,
} from './memcached.ts'
import { awaitMemoryFile, stageMemcached } from './staged-memcached.ts'
import {
  askStats,
  DATA_DIRECTORY,
  localAccess,
  STAGED_SOCKET,
  startStaged,
  storeAt,
  survivingKeysOf,
} from './store.ts'
import {
  enableRaftcached,
  isActive,
  isTakenOver,
  MEMCACHED,
  propertyOf,
  reload,
  rememberBoundUnits,
  SERVICE,
  SOCKET,
  STAGED,
  STOP_AT_ONCE,
  stopAlone,
  stopTemporary,
  syncUnits,
  systemctl,
} from './systemd.ts'
import { say, sayLines, type Takeover } from './takeover.ts'
import { reportSwitch, Transfer } from './transfer.ts'

const WITHOUT_KEYS = `To go back without the keys: systemctl disable --now ${SERVICE} ${SOCKET}; systemctl start memcached`

export async function undoTakeover(takeover: Takeover): Promise<void> {
  const isServing = await isActive(SERVICE)
  const hasName = await isTakenOver()
  const isBack = !hasName && (await isActive(MEMCACHED))
  if (isBack && takeover.wasUndoing) {
    return say('The interrupted undo has already put memcached back in service.')
  }
  // A killed command may have left neither server running.
  if (isBack || !(hasName || isServing || existsSync(`${DATA_DIRECTORY}/vote`))) {
    takeover.isUndoing = false
    throw new Error(
      'raftcached has not replaced memcached on this machine: there is nothing to undo',
    )
  }
  if (!existsSync(WRAPPER)) throw new Error('memcached is not installed: install it first')
  if (!isServing && existsSync(`${DATA_DIRECTORY}/${REMOVED_MARKER}`)) {
    throw new Error(`this machine has left its cluster, which has the keys. ${WITHOUT_KEYS}`)
  }
  // systemd loses track of a running service whose alias is unmasked.
  if ((await propertyOf(MEMCACHED, 'LoadState')) === 'masked') {
    throw new Error(
      `${MEMCACHED} is masked: run systemctl stop ${SOCKET} ${SERVICE}, then systemctl unmask memcached, and then this command again`,
    )
  }
  await takeover.confirm('Put memcached back? It loses all items at its next restart.')
  takeover.defer(await rememberBoundUnits())
  try {
    await copyAndSwitch(takeover, isServing, takeover.signal)
  } catch (error) {
    if (takeover.isUndoing) {
      say(`The switch has failed: ${explain(error)}`)
      await restoreRaftcached(takeover)
      throw new Error('raftcached has been restarted, and stays in service')
    }
    if (!isServing && hasName) await systemctl('start', '--no-block', SERVICE)
    const why = takeover.signal.aborted ? 'interrupted' : explain(error)
    throw new Error(`${why}; nothing is undone. ${WITHOUT_KEYS}`)
  } finally {
    takeover.isUndoing = false
  }
  say(`The data in ${DATA_DIRECTORY} is no longer used, and can be deleted.`)
}

/** memcached gets the keys on a private socket, and then restarts on its port with the same memory. */
async function copyAndSwitch(
  takeover: Takeover,
  isServing: boolean,
  signal: AbortSignal,
): Promise<void> {
  const config = await readConfig()
  const [listen = ''] = (await propertyOf(SOCKET, 'Listen')).split(' (Stream)')
  assertSamePort(parseListener(listen), firstListener(config))
  if (!isServing) await stopRaftcached()
  const source = isServing ? storeAt(takeover, parseListener(listen)) : await startStaged(takeover)
  const departure = await planDeparture(
    localAccess(isServing ? parseListener(listen) : STAGED_SOCKET),
    await serviceToken(),
  )
  const selection = await survivingKeysOf(source)
  say(`Starting memcached with the options of ${CONFIG_FILE}`)
  const { peer: target, warmConfig } = await stageMemcached(takeover, config)
  say('Copying the kept keys, and those that may be sessions')
  const transfer = await Transfer.start(takeover, { source, target, selection }, signal)
  await transfer.assertComplete()
  signal.throwIfAborted()

  takeover.isUndoing = true
  takeover.holdMemcached(true)
  takeover.override(SERVICE, ...STOP_AT_ONCE)
  takeover.override(MEMCACHED, 'ExecStart=', `ExecStart=${WRAPPER} ${warmConfig}`)
  await enableMemcached()
  const memcached = memcachedAt(takeover, firstListener(config))
  let tolerance: string | null = null
  const close = async (): Promise<void> => {
    await stopAlone(SOCKET)
    tolerance = (await departure?.leave()) ?? null
    await stopAlone(SERVICE)
  }
  if (departure) await writeText(COPIED_FROM_FILE, departure.cluster)
  const times = await transfer.switchOver(close, async () => {
    await awaitMemoryFile()
    takeover.holdMemcached(false)
    await systemctl('start', MEMCACHED)
    await awaitMemcached(memcached)
  })
  // memcached accepts writes by now, so only the proof that it is empty is a reason to go back.
  const keyCount = await transfer.countAt(memcached).catch(() => undefined)
  if (keyCount === null && (await askStats(memcached, '')).get('cmd_flush') === '0') {
    throw new Error('memcached has not loaded the copied keys')
  }
  const keys =
    keyCount === undefined
      ? 'but its keys cannot be listed now'
      : `with ${counted(keyCount ?? 0, 'key')}`
  say(`memcached is back in service, ${keys}.`)
  reportSwitch(times)
  if (departure) await forgetCluster()
  if (tolerance)
    sayLines(
      `This machine has left its cluster, and shares no sessions with it any more.\n${tolerance}`,
    )
}

/** A new installation of memcached has the default file, whatever the applications use. */
function assertSamePort(current: ListenPoint, configured: ListenPoint): void {
  const portOf = (point: ListenPoint) => (typeof point === 'string' ? basename(point) : point.port)
  if (portOf(current) === portOf(configured)) return
  throw new Error(
    `raftcached listens at ${listenerText(current)}, but memcached would at ${listenerText(configured)}: correct ${CONFIG_FILE}`,
  )
}

/** Gives memcached its name back, and makes it the service that starts at boot. */
async function enableMemcached(): Promise<void> {
  await systemctl('disable', SERVICE, SOCKET)
  await systemctl('enable', MEMCACHED)
  await syncUnits()
}

async function stopRaftcached(): Promise<void> {
  await stopAlone(SOCKET)
  await stopAlone(SERVICE)
}

async function restoreRaftcached(takeover: Takeover): Promise<void> {
  takeover.holdMemcached(true)
  await stopAlone(MEMCACHED)
  await stopRaftcached()
  for (const service of [MEMCACHED, SERVICE]) takeover.removeOverride(service)
  await writeText(`${DATA_DIRECTORY}/${REMOVED_MARKER}`, null) // a member joins again
  try {
    await enableRaftcached()
    await syncUnits()
  } finally {
    await systemctl('start', SERVICE)
  }
}

/** After a switch that has failed: memcached returns with the keys, or else empty, and the keys follow. */
export async function restoreMemcached(takeover: Takeover): Promise<void> {
  try {
    return await copyAndSwitch(takeover, false, new AbortController().signal)
  } catch (error) {
    say(`memcached cannot start with the keys: ${explain(error)}`)
  } finally {
    takeover.isUndoing = false
  }
  await stopRaftcached()
  takeover.removeOverride(MEMCACHED)
  // On a full disk memcached must run nevertheless.
  await enableMemcached().catch(reload)
  await systemctl('start', MEMCACHED)
  await copyIntoRunning(takeover)
}

async function copyIntoRunning(takeover: Takeover): Promise<void> {
  try {
    const target = memcachedAt(takeover, firstListener(await readConfig()))
    await awaitMemcached(target)
    say('memcached has started empty; copying the kept keys into it')
    const source = await startStaged(takeover)
    const sides = { source, target, selection: await survivingKeysOf(source) }
    await Transfer.start(takeover, sides, new AbortController().signal)
    await stopTemporary(STAGED)
    say('memcached is back in service, with the kept keys.')
  } catch (error) {
    const what = `${MEMCACHED} is started, but the keys in ${DATA_DIRECTORY} were not copied into it`
    throw new Error(`${what}: ${explain(error)}`)
  }
}
