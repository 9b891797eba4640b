/**
 * Moves the port from one server to the other. Nothing is observed or recorded while the port is
 * closed, and signals are ignored.
 */
import { pauseText } from '../admin/format.ts'
import type { ListenPoint } from '../io/listen-points.ts'
import { counted } from '../protocol/words.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type { Selection } from '../transfer/memcached/selection.ts'
import type { Journal } from './journal.ts'
import type { LastPass, OldClients } from './last-pass.ts'
import { makeLastPass, recordLoss } from './last-pass.ts'
import { awaitMemcached, enableMemcached, firstListener } from './memcached.ts'
import { CONFIG_FILE, GUARD, HOLD_FILE, MEMCACHED, SERVICE, SOCKET, WRAPPER } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { readConfig } from './service-options.ts'
import { awaitMemoryFile, stageMemcached } from './staged-memcached.ts'
import {
  holdMemcached,
  overrideService,
  overrideSocket,
  readBoundMs,
  STOP_AT_ONCE,
} from './temporaries.ts'
import { Transfer } from './transfer.ts'

/** Unix milliseconds. The port was held or closed for no longer than from `closingMs` to `openedMs`. */
export interface SwitchTimes {
  readonly closingMs: number
  readonly closedMs: number
  readonly openedMs: number
}

export async function switchServers(
  run: ProcedureRun,
  last: LastPass | null,
  close: () => Promise<void>,
  open: () => Promise<void>,
): Promise<SwitchTimes> {
  const { clock } = run.io
  run.assertNotInterrupted()
  run.ignoresSignals = true
  const closingMs = last?.heldMs ?? clock.wallMs()
  await close()
  const closedMs = clock.wallMs()
  await open()
  return { closingMs, closedMs, openedMs: clock.wallMs() }
}

export async function switchToRaftcached(
  run: ProcedureRun,
  transfer: Transfer | null,
  clients: OldClients,
): Promise<SwitchTimes> {
  const { host } = run
  await overrideService(host, MEMCACHED, ...STOP_AT_ONCE)
  await overrideSocket(host)
  await host.reload()
  const last = transfer && (await makeLastPass(run, transfer, clients))
  const close = (): Promise<void> => holdMemcached(host)
  const explainFailure = async (error: Error): Promise<never> => {
    await clients.hold.release()
    const [memcached] = await host.units(MEMCACHED)
    if (memcached.id !== MEMCACHED || memcached.activeState !== 'active') throw error
    throw new Error(
      `the switch was called off, because the clients could not be held until memcached's stop, and memcached still serves: repeat the command when the machine is less busy (${error.message})`,
    )
  }
  const open = (): Promise<void> => host.start(SOCKET).catch(explainFailure)
  const { closingMs } = await switchServers(run, last, close, open)
  await host.start(SERVICE, 'queued')
  const boundMs = await readBoundMs(host)
  await recordLoss(host, last ?? {}, boundMs)
  return { closingMs, closedMs: boundMs, openedMs: boundMs }
}

/** A memcached on a private socket that has the keys. It restarts on its port with the same memory. */
export interface FilledMemcached {
  readonly transfer: Transfer
  readonly warmConfig: string
  readonly listener: ListenPoint
}

export async function fillMemcached(
  run: ProcedureRun,
  source: Peer,
  selection: Selection,
): Promise<FilledMemcached> {
  const config = await readConfig(run.host)
  run.operator.say(`Starting memcached with the options of ${CONFIG_FILE}`)
  const { peer: target, warmConfig } = await stageMemcached(run, config)
  run.operator.say('Copying the kept keys, and those that may be sessions')
  const transfer = await Transfer.start(run, { source, target, selection })
  await transfer.assertComplete()
  return { transfer, warmConfig, listener: firstListener(config) }
}

/**
 * @param clients null if nothing serves the port.
 * @param leave Takes a member out of its cluster, just before the server stops.
 */
export async function switchToMemcached(
  run: ProcedureRun,
  { transfer, warmConfig, listener }: FilledMemcached,
  clients: OldClients | null,
  leave?: () => Promise<void>,
): Promise<SwitchTimes> {
  const { host, io } = run
  run.ignoresSignals = true
  await holdMemcached(host)
  await overrideService(host, SERVICE, ...STOP_AT_ONCE)
  await overrideService(host, MEMCACHED, 'ExecStart=', `ExecStart=${WRAPPER} ${warmConfig}`)
  await enableMemcached(host)
  const memcached = run.memcachedAt(listener)
  const giveUp = async (error: Error): Promise<never> => {
    await holdMemcached(host)
    await host.stop(MEMCACHED)
    throw error
  }
  const close = async (): Promise<void> => {
    await host.stop(SOCKET)
    await leave?.()
    await host.stop(SERVICE)
  }
  // Until memcached may start, raftcached still has every write.
  if (clients) await host.startFallback(GUARD, HOLD_FILE, SERVICE, MEMCACHED)
  else await transfer.pass('all')
  const last = clients && (await makeLastPass(run, transfer, clients))
  const times = await switchServers(run, last, close, async () => {
    await awaitMemoryFile(host)
    await host.remove(HOLD_FILE)
    await host.start(MEMCACHED)
    await awaitMemcached(io, memcached).catch(giveUp)
  })
  if (last) await recordLoss(host, last, times.closedMs)
  // memcached accepts writes by now, so only the proof that it is empty is a reason to go back.
  const keyCount = await transfer.countAt(memcached).catch(() => undefined)
  if (keyCount === null && (await run.askStats(memcached, '')).get('cmd_flush') === '0') {
    await giveUp(new Error('memcached has not loaded the copied keys'))
  }
  const keys =
    keyCount === undefined
      ? 'but its keys cannot be listed now'
      : `with ${counted(keyCount ?? 0, 'key')}`
  run.operator.say(`memcached is back in service, ${keys}.`)
  return times
}

/** @param times Absent if an earlier command made the switch, or if it has failed. */
export function reportSwitch(
  { io, operator }: ProcedureRun,
  journal: Partial<Journal> | null,
  times?: SwitchTimes,
): void {
  const timeText = (ms: number): string => new Date(ms).toISOString()
  if (times) {
    const { closingMs, openedMs } = times
    operator.say(
      `The port was closed for at most ${pauseText(openedMs - closingMs)}, from ${timeText(closingMs)}.`,
    )
  }
  const { lossFromMs, unlistedFromMs, lossToMs = io.clock.wallMs() } = journal ?? {}
  const losses = [
    ['Writes', lossFromMs],
    ['New keys', unlistedFromMs],
  ] as const
  const lines = losses.flatMap(([what, fromMs = lossToMs]) => {
    if (fromMs >= lossToMs) return []
    return `${what} from ${timeText(fromMs)} to ${timeText(lossToMs)} (${pauseText(lossToMs - fromMs)}) may be lost.`
  })
  for (const line of lines) operator.say(line)
  if (lines.length > 0 && journal?.lossToMs === undefined)
    operator.say('That period ended when the old server stopped, which was not recorded.')
}
