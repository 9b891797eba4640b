/** `raftcached takeover`: moves the machine from memcached to raftcached. */

import { pauseText } from '../admin/format.ts'
import { listsIn } from '../protocol/cluster/eviction-settings.ts'
import { counted } from '../protocol/words.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import { selectKept, selectSurviving } from '../transfer/memcached/selection.ts'
import { discardData } from './data.ts'
import { withFateOfMemcached } from './memcached.ts'
import { CONFIG_FILE, ENVIRONMENT_FILE, MEMCACHED, SERVICE } from './names.ts'
import { runProcedure } from './procedure.ts'
import { beginProcedure, finishProcedure } from './progress.ts'
import type { ProcedureRun } from './run.ts'
import { putInService, serviceListeners } from './service.ts'
import { optionSources, setServiceOptions } from './service-options.ts'
import { settingsFor } from './settings.ts'
import { adoptListeners } from './socket-addresses.ts'
import { startStaged } from './staged-store.ts'
import type { HostState } from './state.ts'
import { hasLeftMemcached } from './state.ts'
import { prepared } from './steps.ts'
import type { SwitchTimes } from './switch.ts'
import { reportSwitch, switchToRaftcached } from './switch.ts'
import type { TakeoverPlan, TakeoverRequest } from './takeover-plan.ts'
import { planTakeover } from './takeover-plan.ts'
import { repeatTakeover } from './takeover-repeat.ts'
import { survivingKeysOf, Transfer } from './transfer.ts'

type TakeoverStep =
  'plan' | 'configure' | 'copy' | 'switch' | 'start' | 'verify' | 'finish' | 'repeat'

/** As long as memcached runs, it has the sessions, and a rerun copies them anew. Pure. */
export function takeoverRoute(state: HostState, taken: ReadonlySet<TakeoverStep>): TakeoverStep[] {
  if (!state.journal && state.hasAlias) return taken.has('plan') ? [] : ['repeat']
  const afterSwitch = ['start', 'verify', 'finish'] as const
  if (state.journal && hasLeftMemcached(state)) return [...afterSwitch]
  return ['plan', 'configure', 'copy', 'switch', ...afterSwitch]
}

export function takeOver(run: ProcedureRun, request: TakeoverRequest): Promise<void> {
  const { host, io, operator } = run
  let plan: TakeoverPlan | undefined
  let transfer: Transfer | undefined
  let times: SwitchTimes | undefined
  let startedMs = 0
  return runProcedure<TakeoverStep>(run, {
    name: 'takeover',
    route: takeoverRoute,
    steps: {
      async plan(state) {
        plan = await planTakeover(run, state, request)
        await operator.confirm('Replace memcached?')
      },
      configure: () => configure(run, prepared(plan)),
      async copy() {
        transfer = await copyToStaged(run, prepared(plan))
      },
      async switch() {
        times = await switchToRaftcached(run, prepared(transfer), prepared(plan).clients)
      },
      async start(state) {
        await putInService(host, state)
        startedMs = io.clock.wallMs()
      },
      async verify(state) {
        // After an interruption, the server may have been in use for long, and may require a login.
        const keys = transfer ? `, with ${counted(await verify(run, state, transfer), 'key')}` : ''
        operator.say(`raftcached has replaced memcached${keys}.`)
        reportSwitch(run, state.journal, times)
        if (times)
          operator.say(
            `New connections then waited for at most ${pauseText(startedMs - times.openedMs)}.`,
          )
        operator.say(
          `The settings are in ${ENVIRONMENT_FILE}, and sudo raftcached takeover --undo goes back.\nNext: check the server with raftcached status`,
        )
      },
      finish: () => finishProcedure(run),
      repeat: (state) => repeatTakeover(run, state, request),
    },
    async describeFailure(why, state) {
      if (!hasLeftMemcached(state)) return withFateOfMemcached(run, why)
      return state.journal
        ? `${why}; memcached is back in service: see journalctl --unit 'raftcached*' for the cause`
        : why
    },
  })
}

async function configure(
  run: ProcedureRun,
  { config, recommendation, listeners }: TakeoverPlan,
): Promise<void> {
  const { host } = run
  // serve.env may have been edited at the prompt.
  const settings = settingsFor(await optionSources(host, config), recommendation)
  await beginProcedure(run, { procedure: 'takeover', origin: 'memcached' })
  await discardData(host, run.operator.say)
  await setServiceOptions(host, settings)
  await adoptListeners(host, listeners)
}

async function copyToStaged(
  run: ProcedureRun,
  { peer: source, recommendation }: TakeoverPlan,
): Promise<Transfer> {
  run.operator.say(`Starting raftcached with the options of ${CONFIG_FILE}`)
  const target = await startStaged(run)
  if ((await run.askStats(target, '')).get('curr_items') !== '0') {
    throw new Error(`${SERVICE} has outdated items in another directory: move its --data away`)
  }
  const settings = await run.askStats(target, 'settings')
  const selection = recommendation.persistsSessions
    ? selectSurviving(settings)
    : selectKept(listsIn(settings))
  run.operator.say('Copying the keys while memcached still serves')
  const transfer = await Transfer.start(run, { source, target, selection })
  await transfer.assertComplete()
  await assertWritable(run, target)
  return transfer
}

/** @returns the number of keys. */
async function verify(
  run: ProcedureRun,
  { hasAlias }: HostState,
  transfer: Transfer,
): Promise<number> {
  if (!hasAlias) throw new Error(`${MEMCACHED} has not become a name of ${SERVICE}`)
  const stores = (await serviceListeners(run.host)).map((listener) => run.storeAt(listener))
  for (const store of stores) await assertWritable(run, store)
  const keyCount = await transfer.countAt(stores[0] as Peer)
  if (keyCount === null) throw new Error('the server lacks the copied keys')
  return keyCount
}

/** Stores and deletes a kept key, which needs the disk. */
async function assertWritable(run: ProcedureRun, store: Peer): Promise<void> {
  const { io } = run
  const [prefix = ''] = (await survivingKeysOf(run, store)).prefixes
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
