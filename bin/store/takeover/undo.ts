/** Moves the machine from raftcached back to memcached. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { explain } from '../../../src/admin/explain.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { counted } from '../../../src/protocol/words.ts'
import type { MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
import { idOf } from '../serve/process.ts'
import {
  awaitMemcached,
  CONFIG_FILE,
  firstListener,
  type MemcachedConfig,
  memcachedAt,
  readConfig,
  WRAPPER,
} from './memcached.ts'
import { DATA_DIRECTORY, startStaged, storeAt, survivingKeysOf } from './store.ts'
import {
  enableRaftcached,
  isActive,
  isTakenOver,
  MEMCACHED,
  propertyOf,
  reload,
  rememberBoundUnits,
  runProgram,
  SERVICE,
  SOCKET,
  STAGED,
  STAGED_MEMCACHED,
  STOP_AT_ONCE,
  stopAlone,
  stopTemporary,
  syncUnits,
  systemctl,
} from './systemd.ts'
import { MEMORY_DIRECTORY, say, type Takeover, WORK_DIRECTORY } from './takeover.ts'
import { reportSwitch, Transfer } from './transfer.ts'
import { type ListenPoint, listenerText, parseListener } from './units.ts'

const WITHOUT_KEYS = `To go back without the keys: systemctl disable --now ${SERVICE} ${SOCKET}; systemctl start memcached`

export async function undoTakeover(takeover: Takeover): Promise<void> {
  const isServing = await isActive(SERVICE)
  // A killed command may have left neither server running.
  const isAbsent =
    (await isActive(MEMCACHED)) || !(isServing || existsSync(`${DATA_DIRECTORY}/vote`))
  if (isAbsent && !(await isTakenOver())) {
    throw new Error(
      'raftcached has not replaced memcached on this machine: there is nothing to undo',
    )
  }
  if (!existsSync(WRAPPER)) throw new Error('memcached is not installed: install it first')
  await takeover.confirm('Put memcached back? It loses all items at its next restart.')
  takeover.defer(await rememberBoundUnits())
  await copyAndSwitch(takeover, isServing)
  say(`The data in ${DATA_DIRECTORY} is no longer used, and can be deleted.`)
}

/** memcached gets the keys on a private socket, and then restarts on its port with the same memory. */
async function copyAndSwitch(takeover: Takeover, isServing: boolean): Promise<void> {
  let isDisabled = false
  let keyCount: number | null
  try {
    const config = await readConfig()
    const [listen = ''] = (await propertyOf(SOCKET, 'Listen')).split(' (Stream)')
    assertSamePort(parseListener(listen), firstListener(config))
    if (!isServing) await stopRaftcached()
    const source = isServing
      ? storeAt(takeover, parseListener(listen))
      : await startStaged(takeover)
    const selection = await survivingKeysOf(source)
    say(`Starting memcached with the options of ${CONFIG_FILE}`)
    const target = await stageMemcached(takeover, config)
    say('Copying the kept keys, and those that may be sessions')
    const transfer = await Transfer.start(takeover, { source, target, selection })
    await transfer.assertComplete()
    takeover.assertNotInterrupted()

    isDisabled = true
    takeover.override(SERVICE, ...STOP_AT_ONCE)
    takeover.override(MEMCACHED, 'ExecStart=', `ExecStart=${WRAPPER} ${writeConfig('warm')}`)
    takeover.holdMemcached(true)
    await enableMemcached()
    const memcached = memcachedAt(takeover, firstListener(config))
    const times = await transfer.switchOver(
      async () => {
        await stopAlone(STAGED_MEMCACHED, '--no-block')
        await stopRaftcached()
      },
      async () => {
        await stopTemporary(STAGED_MEMCACHED)
        takeover.holdMemcached(false)
        await systemctl('start', MEMCACHED)
        await awaitMemcached(memcached)
      },
    )
    keyCount = await transfer.countAt(memcached)
    if (keyCount !== null) say(`memcached is back in service, with ${counted(keyCount, 'key')}.`)
    reportSwitch(times)
  } catch (error) {
    const why = takeover.signal.aborted && !isDisabled ? 'interrupted' : explain(error)
    if (!isDisabled) {
      if (!isServing && (await isTakenOver())) await systemctl('start', '--no-block', SERVICE)
      throw new Error(`${why}; nothing is undone. ${WITHOUT_KEYS}`)
    }
    say(`The switch has failed: ${why}`)
    await restoreRaftcached(takeover)
    throw new Error('raftcached has been restarted, and stays in service')
  }
  if (keyCount === null) await copyIntoRunning(takeover)
}

/** A new installation of memcached has the default file, whatever the applications use. */
function assertSamePort(current: ListenPoint, configured: ListenPoint): void {
  const portOf = (point: ListenPoint) => (typeof point === 'string' ? basename(point) : point.port)
  if (portOf(current) === portOf(configured)) return
  throw new Error(
    `raftcached listens at ${listenerText(current)}, but memcached would at ${listenerText(configured)}: correct ${CONFIG_FILE}`,
  )
}

/** Starts a memcached whose items are in a file, from which a warm restart takes them. */
async function stageMemcached(takeover: Takeover, config: MemcachedConfig): Promise<MemcachedPeer> {
  // A file system of its own: memcached would crash if its file could not grow to the limit.
  const bytes = (config.memoryLimit ?? 64 * MIB) + 2 * MIB
  const options = `size=${bytes},mode=700,uid=${idOf('-u', config.user ?? 'root')}`
  mkdirSync(MEMORY_DIRECTORY)
  await runProgram('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', MEMORY_DIRECTORY)

  const socket = `${MEMORY_DIRECTORY}/socket`
  const flags = ['--collect', `--unit=${STAGED_MEMCACHED}`, '--property=KillSignal=SIGUSR1']
  await runProgram('systemd-run', ...flags, WRAPPER, writeConfig('staged', `-s ${socket}`))
  const peer = memcachedAt(takeover, socket)
  await awaitMemcached(peer).catch(() => {
    throw new Error(`memcached cannot start: see journalctl --unit ${STAGED_MEMCACHED}`)
  })
  return peer
}

/** @returns the path of a copy of memcached's configuration, with a memory file and these lines. */
function writeConfig(name: string, ...lines: string[]): string {
  const path = `${WORK_DIRECTORY}/${name}.conf`
  const added = ['', `-e ${MEMORY_DIRECTORY}/items`, ...lines, ''].join('\n')
  writeFileSync(path, Buffer.concat([readFileSync(CONFIG_FILE), Buffer.from(added)]), {
    mode: 0o600,
  })
  return path
}

/** Gives memcached its name back, and makes it the service that starts at boot. */
async function enableMemcached(): Promise<void> {
  await systemctl('disable', '--no-reload', SERVICE, SOCKET)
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
  try {
    await enableRaftcached()
    await syncUnits()
  } finally {
    await systemctl('start', SERVICE)
  }
}

/** After a switch that has failed: memcached returns at once, and the keys follow. */
export async function restoreMemcached(takeover: Takeover): Promise<void> {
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
