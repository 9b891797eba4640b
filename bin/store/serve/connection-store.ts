/**
 * Keeps client connections open across a restart, in queues (connection-queues.ts) whose receiving ends are
 * in systemd's file descriptor store. Storing the connections themselves would take quadratic time.
 * `systemd-notify --fd` and `$FDSTORE` both came with systemd 254.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { explain } from '../../../src/admin/explain.ts'
import { QUEUE_LENGTH, QueueWriter } from '../../../src/io/connection-queues.ts'
import { whenQueuesEnd } from '../../../src/io/inherited-connections.ts'
import { CONNECTION_NAME, FIRST_FD } from '../../../src/io/inherited-sockets.ts'
import { printError } from '../../lib/service-manager.ts'

/** Linux passes at most 253 descriptors in one message. */
const QUEUES_MAX = 250
/** So many connections may still arrive between the opening of the queues and the stop. */
const GROWTH_COUNT = 4_096
const NOTIFY_MS = 10_000

/** The removal of what the previous process has stored. null once this process stores its own queues. */
let removal: Promise<void> | null = Promise.resolve()

/** Call it before this process listens. */
export function claimConnections(): void {
  whenQueuesEnd((error) => {
    if (error) reportLoss(error)
    removal &&= removeStored().catch(() => {}) // the next process finds empty queues
  })
}

function removeStored(): Promise<void> {
  return exitOf(notify(['FDSTOREREMOVE=1', `FDNAME=${CONNECTION_NAME}`], 0))
}

export function hasConnectionStore(): boolean {
  return Number(process.env.FDSTORE) > 0
}

/** @returns null if connections cannot survive this restart. */
export async function openQueues(
  openCount: number,
  connectionsMax: number,
): Promise<QueueWriter | null> {
  if (!hasConnectionStore()) return null
  const wantedCount = Math.ceil(Math.min(connectionsMax, openCount + GROWTH_COUNT) / QUEUE_LENGTH)
  const count = Math.min(wantedCount, QUEUES_MAX, Number(process.env.FDSTORE))
  const earlier = removal
  removal = null
  await earlier
  try {
    const flags = Array.from({ length: count }, (_, at) => `--fd=${FIRST_FD + at}`)
    // With polling, systemd would discard a queue as soon as this process has exited.
    const child = notify([`--fdname=${CONNECTION_NAME}`, ...flags, 'FDPOLL=0'], count)
    await exitOf(child)
    return new QueueWriter(child.stdio.slice(FIRST_FD))
  } catch (error) {
    reportLoss(error)
    return null
  }
}

function notify(args: readonly string[], pairCount: number): ChildProcess {
  return spawn('systemd-notify', args, {
    stdio: ['ignore', 'ignore', 'ignore', ...Array<'pipe'>(pairCount).fill('pipe')],
    timeout: NOTIFY_MS,
  })
}

/** Resolves once systemd has processed the message. */
async function exitOf(child: ChildProcess): Promise<void> {
  await new Promise((resolve, reject) => child.once('exit', resolve).once('error', reject))
  const { exitCode: status, signalCode: signal } = child
  if (status !== 0) throw new Error(`systemd-notify has ended with ${signal ?? `status ${status}`}`)
}

function reportLoss(error: unknown): void {
  printError(
    `this restart closes open connections, because systemd has not kept them (${explain(error)}): see journalctl for its reason\n`,
  )
}
