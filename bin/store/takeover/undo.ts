/** Moves the machine from raftcached back to memcached. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { explain } from '../../../src/admin/explain.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { counted } from '../../../src/protocol/words.ts'
import type { ClusterPeer, MemcachedPeer } from '../../../src/transfer/memcached/peer.ts'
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
import { DATA_DIRECTORY, keptKeysOf, startStaged, stopStaged, storeAt } from './store.ts'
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
  STOP_AT_ONCE,
  stopAlone,
  syncUnits,
  systemctl,
} from './systemd.ts'
import { say, type Takeover, WORK_DIRECTORY } from './takeover.ts'
import { reportSwitch, Transfer } from './transfer.ts'
import { parseListener } from './units.ts'

const STAGED_MEMCACHED = 'raftcached-staged-memcached.service'
const MEMORY_DIRECTORY = `${WORK_DIRECTORY}/memory`

export async function undoTakeover(takeover: Takeover): Promise<void> {
  const isServing = await isActive(SERVICE)
  if (!isServing && !(await isTakenOver())) {
    throw new Error(
      'raftcached has not replaced memcached on this machine: there is nothing to undo',
    )
  }
  if (!existsSync(WRAPPER)) throw new Error('memcached is not installed: install it first')
  await takeover.confirm('Put memcached back? It loses all items at its next restart.')
  takeover.defer(await rememberBoundUnits())
  if (isServing) await copyAndSwitch(takeover)
  else await restoreMemcached(takeover)
  say(`The data in ${DATA_DIRECTORY} is no longer used, and can be deleted.`)
}

/** memcached gets the keys on a private socket, and then restarts on its port with the same memory. */
async function copyAndSwitch(takeover: Takeover): Promise<void> {
  let isDisabled = false
  let keyCount: number | null
  try {
    const config = await readConfig()
    const [listen = ''] = (await propertyOf(SOCKET, 'Listen')).split(' (Stream)')
    const source = storeAt(takeover, parseListener(listen))
    const selection = await keptKeysOf(source)
    say(`Starting memcached with the options of ${CONFIG_FILE}`)
    const target = await stageMemcached(takeover, config)
    say('Copying while raftcached serves')
    const transfer = await Transfer.start(takeover, { source, target, selection })
    await transfer.assertComplete()

    isDisabled = true
    takeover.override(SERVICE, ...STOP_AT_ONCE)
    takeover.override(MEMCACHED, 'ExecStart=', `ExecStart=${WRAPPER} ${writeConfig('warm')}`)
    await enableMemcached()
    const times = await transfer.switchOver(
      async () => {
        takeover.assertNotInterrupted()
        await stopAlone(STAGED_MEMCACHED, '--no-block')
        await stopRaftcached()
      },
      async () => {
        await stopStagedMemcached()
        await systemctl('restart', '--job-mode=ignore-dependencies', MEMCACHED)
        await awaitMemcached(memcachedAt(takeover, firstListener(config)))
      },
    )
    keyCount = await transfer.countAt(memcachedAt(takeover, firstListener(config)))
    if (keyCount !== null) say(`memcached is back in service, with ${counted(keyCount, 'key')}.`)
    reportSwitch(times)
  } catch (error) {
    if (isDisabled) await restoreRaftcached(takeover)
    throw new Error(`${explain(error)}; raftcached stays in service`)
  }
  if (keyCount === null) await copyIntoRunning(takeover)
}

/** Starts a memcached whose items are in a file, from which a warm restart takes them. */
async function stageMemcached(takeover: Takeover, config: MemcachedConfig): Promise<MemcachedPeer> {
  // A file system of its own: memcached would crash if its file could not grow to the limit.
  const bytes = (config.memoryLimit ?? 64 * MIB) + 2 * MIB
  const options = `size=${bytes},mode=700,uid=${idOf('-u', config.user ?? 'root')}`
  await stopStagedMemcached()
  mkdirSync(MEMORY_DIRECTORY, { recursive: true })
  await runProgram('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', MEMORY_DIRECTORY)
  // The memory stays mapped until memcached exits.
  takeover.defer(() => runProgram('umount', '--lazy', MEMORY_DIRECTORY))

  const socket = `${MEMORY_DIRECTORY}/socket`
  const flags = ['--collect', `--unit=${STAGED_MEMCACHED}`, '--property=KillSignal=SIGUSR1']
  await runProgram('systemd-run', ...flags, WRAPPER, writeConfig('staged', `-s ${socket}`))
  takeover.defer(stopStagedMemcached)
  const peer = memcachedAt(takeover, socket)
  await awaitMemcached(peer).catch(() => {
    throw new Error(`memcached cannot start: see journalctl --unit ${STAGED_MEMCACHED}`)
  })
  return peer
}

function stopStagedMemcached(): Promise<string> {
  return systemctl('stop', STAGED_MEMCACHED.replace('.service', '.*'))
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
  await stopAlone(MEMCACHED)
  await stopRaftcached()
  for (const service of [MEMCACHED, SERVICE]) takeover.removeOverride(service)
  await enableRaftcached()
  await syncUnits()
  await systemctl('start', SERVICE)
}

/** For a server that does not work: memcached returns at once, and the keys follow. */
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
    const source: ClusterPeer = await startStaged(takeover)
    const sides = { source, target, selection: await keptKeysOf(source) }
    await Transfer.start(takeover, sides, new AbortController().signal)
    await stopStaged()
    say('memcached is back in service, with the kept keys.')
  } catch (error) {
    const what = `${MEMCACHED} is started, but the keys in ${DATA_DIRECTORY} were not copied into it`
    throw new Error(`${what}: ${explain(error)}`)
  }
}
