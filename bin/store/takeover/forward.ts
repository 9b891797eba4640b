/** Moves the machine from memcached to raftcached. */
import { chmodSync, existsSync, readdirSync, rmSync, statSync } from 'node:fs'
import { totalmem } from 'node:os'
import { explain } from '../../../src/admin/explain.ts'
import { pauseText } from '../../../src/admin/format.ts'
import { addressText } from '../../../src/io/io.ts'
import { type ListenPoint, listenerText } from '../../../src/io/listen-points.ts'
import type { TypedLists } from '../../../src/options/prefixes.ts'
import { prefixWarnings } from '../../../src/options/prefixes.ts'
import { variableOf } from '../../../src/options/table.ts'
import { variableWarnings } from '../../../src/options/variable-warnings.ts'
import {
  chosenLists,
  describeModes,
  resolveOptions,
  settingsFor,
} from '../../../src/procedures/settings.ts'
import { socketDropIn } from '../../../src/procedures/units.ts'
import { LIST_NAMES, prefixesOf } from '../../../src/protocol/cluster/eviction-settings.ts'
import { counted, sizeText } from '../../../src/protocol/words.ts'
import { peakMemoryBytes } from '../../../src/server/limits/peak-memory.ts'
import { retrying } from '../../../src/transfer/memcached/copy.ts'
import type { MemcachedPeer, Peer } from '../../../src/transfer/memcached/peer.ts'
import { recommend } from '../../../src/transfer/memcached/recommendation.ts'
import type { Selection } from '../../../src/transfer/memcached/selection.ts'
import { listsIn, selectKept, selectSurviving } from '../../../src/transfer/memcached/selection.ts'
import { survey } from '../../../src/transfer/memcached/survey.ts'
import { surveyReport } from '../../../src/transfer/memcached/survey-report.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import { examineMemcached, httpAddressOf } from './addresses.ts'
import { environmentWith, optionSources, serviceOverrides } from './environment.ts'
import { APPLIED_CONFIG, ENVIRONMENT_FILE, readText, SOCKET_DROP_IN, writeText } from './files.ts'
import { assertReplaceable, CONFIG_FILE, readConfig } from './memcached.ts'
import { askStats, DATA_DIRECTORY, startStaged, storeAt } from './store.ts'
import {
  assertInstalled,
  enableRaftcached,
  isActive,
  isTakenOver,
  MEMCACHED,
  rememberBoundUnits,
  SERVICE,
  SOCKET,
  STOP_AT_ONCE,
  stopAlone,
  syncUnits,
  systemctl,
} from './systemd.ts'
import { say, type Takeover } from './takeover.ts'
import { reportSwitch, Transfer } from './transfer.ts'
import { restoreMemcached } from './undo.ts'

export interface ForwardFlags extends TypedLists {
  readonly replace?: boolean
}

interface Plan {
  readonly memcached: MemcachedPeer
  readonly listeners: readonly ListenPoint[]
  /** Returns the new text of serve.env, which may have been edited at the prompt. */
  readonly environment: () => Promise<string>
}

export async function takeOver(takeover: Takeover, flags: ForwardFlags): Promise<void> {
  if (takeover.isUndoing)
    throw new Error('an undo was interrupted: run raftcached takeover --undo again')
  if (await isTakenOver()) {
    if (await isActive(SERVICE)) return say('raftcached has already replaced memcached.')
    throw new Error(
      `raftcached has replaced memcached, but is not running: start ${SERVICE}, or add --undo`,
    )
  }
  const progress = { isStopped: false, isDataNeeded: false }
  try {
    const plan = await makePlan(takeover, flags)
    await takeover.confirm('Replace memcached?')
    const restartBound = await rememberBoundUnits()
    takeover.defer(restartBound)
    await configure(takeover, plan, () => progress.isDataNeeded)
    await copyAndSwitch(takeover, plan, () => {
      progress.isStopped = true
      progress.isDataNeeded = true
    })
  } catch (error) {
    const why = takeover.signal.aborted ? 'interrupted' : explain(error)
    if (!progress.isStopped) throw new Error(`${why}; memcached is unchanged`)
    say(`The switch has failed: ${explain(error)}`)
    await restoreMemcached(takeover)
    progress.isDataNeeded = false
    throw new Error(
      `memcached is back in service: see journalctl --unit 'raftcached*' for the cause`,
    )
  }
}

/** Checks the machine, and shows what would be kept. It changes nothing. */
async function makePlan(takeover: Takeover, flags: ForwardFlags): Promise<Plan> {
  await assertInstalled()
  if ((await serviceOverrides()).cluster)
    throw new Error('this machine belongs to a cluster: run raftcached join with a current token')
  for (const unit of [SERVICE, SOCKET]) {
    if (await isActive(unit)) throw new Error(`${unit} is in use beside memcached: stop it first`)
  }
  if (!(await isActive(MEMCACHED))) {
    const data = dataFiles().length > 0 ? `with the items in ${DATA_DIRECTORY}` : 'empty'
    throw new Error(
      `${MEMCACHED} is not running: start it, or start raftcached ${data} by systemctl enable --now ${SERVICE} ${SOCKET}`,
    )
  }
  await assertReplaceable()
  const config = await readConfig()
  if (dataFiles().length > 0 && !flags.replace) {
    throw new Error(
      `${DATA_DIRECTORY} has earlier data: add --replace to delete it, or move it away`,
    )
  }
  const { memcached, listeners, overrides } = await examineMemcached(takeover, config)
  const sources = await optionSources(config)
  const options = resolveOptions(sources)
  const neededBytes = peakMemoryBytes(options.memoryLimit)
  if (neededBytes > totalmem()) {
    const source = overrides.memoryLimit
      ? `${variableOf('serve', 'memoryLimit')} in ${ENVIRONMENT_FILE}`
      : `-m in ${CONFIG_FILE}`
    printWarning(
      `a full server needs ${sizeText(neededBytes)} of memory, more than this machine has: lower ${source}`,
    )
  }

  say(`Listing the keys of memcached at ${listeners.map(listenerText).join(', ')}`)
  const chosen = chosenLists(flags, options)
  const configured = prefixesOf(LIST_NAMES.flatMap((name) => chosen[name] ?? []))
  const surveyed = await retrying(io, [memcached], () => survey(io, [memcached], configured))
  const found = { ...surveyed, limitBytes: options.memoryLimit }
  const recommendation = recommend(found, chosen)
  const environment = async (): Promise<string> =>
    environmentWith(settingsFor(await optionSources(config), recommendation))
  const planned = resolveOptions(sources, settingsFor(sources, recommendation))
  for (const line of surveyReport(found, recommendation)) say(line)
  for (const line of describeModes(planned)) say(line)
  const http = httpAddressOf(listeners, options)
  if (http)
    say(
      `raftcached also opens an HTTP port, ${addressText(http)}, with a web page and access to all keys. RAFTCACHED_HPORT=0 in ${ENVIRONMENT_FILE} closes it.`,
    )
  const ignored = await variableWarnings('serve', sources.variables, async () => [])
  for (const warning of [
    ...ignored,
    ...prefixWarnings({ ...options, ...flags }),
    ...recommendation.warnings,
  ])
    printWarning(warning)
  const losesSessions = recommendation.rows.some(
    ({ known, fate }) => known?.use === 'session' && fate === 'cache',
  )
  if (losesSessions && !LIST_NAMES.some((name) => flags[name])) {
    throw new Error(
      `with the prefixes in ${ENVIRONMENT_FILE}, sessions would be lost: correct them, or choose the keys with --keep`,
    )
  }
  return { memcached, listeners, environment }
}

/** Writes the settings. Unless the data is needed in the end, the machine is left as it was. */
async function configure(
  takeover: Takeover,
  plan: Plan,
  isDataNeeded: () => boolean,
): Promise<void> {
  const path = plan.listeners.find((each) => typeof each === 'string')
  const files = {
    [ENVIRONMENT_FILE]: await plan.environment(),
    [APPLIED_CONFIG]: readText(CONFIG_FILE),
    [SOCKET_DROP_IN]: socketDropIn(plan.listeners, path === undefined ? null : statSync(path)),
  }
  for (const [file, text] of Object.entries(files)) {
    const before = readText(file)
    takeover.defer(() => isDataNeeded() || readText(file) === before || writeText(file, before))
    await writeText(file, text)
  }
  chmodSync(SOCKET_DROP_IN, 0o644)
  deleteData()
  takeover.defer(() => isDataNeeded() || deleteData())
}

async function copyAndSwitch(takeover: Takeover, plan: Plan, onStop: () => void): Promise<void> {
  say(`Starting raftcached with the options of ${CONFIG_FILE}`)
  takeover.override(MEMCACHED, ...STOP_AT_ONCE)
  const staged = await startStaged(takeover)
  if ((await askStats(staged, '')).get('curr_items') !== '0') {
    throw new Error(`${SERVICE} has outdated items in another directory: move its --data away`)
  }
  const settings = await askStats(staged, 'settings')
  const selection = (settings.has('volatile_cache') ? selectKept : selectSurviving)(
    listsIn(settings),
  )
  say('Copying while memcached serves')
  const transfer = await Transfer.start(takeover, {
    source: plan.memcached,
    target: staged,
    selection,
  })
  await transfer.assertComplete()
  await assertWritable(staged, selection)

  const times = await transfer.switchOver(
    () => {
      takeover.assertNotInterrupted()
      onStop()
      takeover.holdMemcached(true)
      return stopAlone(MEMCACHED)
    },
    async () => {
      takeover.removeOverride(MEMCACHED)
      await enableRaftcached()
      await systemctl('start', SOCKET)
    },
  )
  await systemctl('start', '--no-block', SERVICE)
  await syncUnits()
  await systemctl('start', SERVICE)
  const waitedMs = io.clock.wallMs() - times.openedMs

  if (!(await isTakenOver())) throw new Error(`${MEMCACHED} has not become a name of ${SERVICE}`)
  const stores = plan.listeners.map((listener) => storeAt(takeover, listener))
  for (const store of stores) await assertWritable(store, selection)
  const keyCount = await transfer.countAt(stores[0] as Peer)
  if (keyCount === null) throw new Error('the server lacks the copied keys')
  say(`raftcached has replaced memcached, with ${counted(keyCount, 'key')}.`)
  reportSwitch(times)
  say(`New connections then waited for at most ${pauseText(waitedMs)}.`)
  say(`The settings are in ${ENVIRONMENT_FILE}. To go back, run raftcached takeover --undo`)
}

/** Stores and deletes a kept key, which needs the disk. */
async function assertWritable(store: Peer, { prefixes: [prefix = ''] }: Selection): Promise<void> {
  const stored = await retrying(io, [store], async () => {
    const key = `${prefix}raftcached-takeover-${io.random.hex(8)}`
    const [answer] = await store.ask([
      { kind: 'store', key, value: Buffer.from('1'), flags: 0, exptime: 60 },
    ])
    await store.ask([{ kind: 'delete', key }])
    return answer
  })
  if (stored?.status !== 'done') throw new Error(`the server refuses writes (${stored?.why})`)
}

function dataFiles(): string[] {
  const names = existsSync(DATA_DIRECTORY) ? readdirSync(DATA_DIRECTORY) : []
  return names.filter((name) => name !== 'lost+found')
}

/** The directory itself stays, because it may be a mount point or a link. */
function deleteData(): void {
  for (const name of dataFiles()) rmSync(`${DATA_DIRECTORY}/${name}`, { recursive: true })
}
