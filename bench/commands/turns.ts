/** Runs loads in turns, and measures the CPU time of the processes that serve them. */
import { readRunNs } from '../proc.ts'
import { median, medianRatio } from '../results.ts'

const CLIENTS = 20

export interface Caller {
  /** Makes the numbered call, and waits for all of its replies. */
  call(number: number): Promise<unknown>
  close(): unknown
}

export interface Load {
  readonly pids: readonly number[]
  readonly requestsPerCall: number
  open(): Promise<Caller>
}

/** @returns the CPU time of a request in microseconds. */
export async function runLoad({ pids, requestsPerCall, open }: Load, ms: number): Promise<number> {
  const readNs = (): number => pids.reduce((sum, pid) => sum + readRunNs(pid), 0)
  const callers = await Promise.all(Array.from({ length: CLIENTS }, open))
  const [startNs, endMs] = [readNs(), performance.now() + ms]
  let count = 0
  const keepCalling = async (caller: Caller): Promise<void> => {
    while (performance.now() < endMs) await caller.call(count++)
  }
  await Promise.all(callers.map(keepCalling))
  const spentNs = readNs() - startNs
  for (const caller of callers) await caller.close()
  return spentNs / 1_000 / (count * requestsPerCall)
}

/** @returns for each load, its median and its ratio to the first load. */
export async function microsecondsInTurns(
  loads: readonly Load[],
  turnCount: number,
  ms: number,
): Promise<{ us: number; ratio: number }[]> {
  const figures = loads.map((): number[] => [])
  for (let turn = 0; turn < turnCount; turn++) {
    for (const [at, load] of loads.entries()) figures[at]?.push(await runLoad(load, ms))
  }
  return figures.map((own) => ({ us: median(own), ratio: medianRatio(own, figures[0] ?? []) }))
}
