/**
 * Checks that throughput does not degrade after many writes, by comparing the last minute with the
 * first. The machine's speed may drift, so each minute is normalized to bare Node, which logs the
 * same bytes but retains nothing. The load is a closed loop of 50 x 16.
 */
import { fill, type Measurement, measure, type Plan, warmUp } from './measurement.ts'
import { median, medianRatio } from './results.ts'
import { findRow } from './rows.ts'
import { startBare } from './systems/bare.ts'
import { startRaftcached } from './systems/raftcached.ts'
import type { System } from './systems/system.ts'

const ROW = 'write 50x16'
const MINUTE_MS = 60_000

export interface LongOptions extends Plan {
  readonly writeCount: number
  /** Applies to bare Node only: raftcached's first minute starts at its first write. */
  readonly warmUpMs: number
  readonly say: (line: string) => void
}

/** One minute of writes, interleaved with one minute of bare Node. */
interface Minute {
  readonly own: readonly Measurement[]
  readonly bare: readonly Measurement[]
  /** Median ratio of raftcached's throughput to bare Node's. */
  readonly ratio: number
}

export interface LongResult {
  readonly writeCount: number
  /** The last minute starts after the requested number of writes. */
  readonly minutes: readonly Minute[]
  /** The last minute's ratio divided by the first minute's. */
  readonly ratio: number
}

export async function runLong(options: LongOptions): Promise<LongResult> {
  const { writeCount, warmUpMs, say, leadInMs, measureMs } = options
  const row = findRow(ROW)
  const started: System[] = []
  const start = async (begin: typeof startBare) => {
    const system = await begin(row)
    started.push(system)
    await fill(system, row)
    return system
  }
  let written = 0
  try {
    const bare = await start(startBare)
    await warmUp(bare, row, warmUpMs)
    const own = await start(startRaftcached)
    const writeForAMinute = async (): Promise<Minute> => {
      const turns: { own: Measurement[]; bare: Measurement[] } = { own: [], bare: [] }
      for (let ms = 0; ms < MINUTE_MS; ms += leadInMs + measureMs) {
        const measured = await measure(own, row, options, null)
        written += (measured.rate * (leadInMs + measureMs)) / 1_000
        turns.own.push(measured)
        turns.bare.push(await measure(bare, row, options, null))
      }
      const ratio = medianRatio(turns.own.map(rateOf), turns.bare.map(rateOf))
      const minute = { ...turns, ratio }
      say(`${Math.round(written / 1e6)} million writes: ${describeMinute(minute)}`)
      return minute
    }
    const first = await writeForAMinute()
    const minutes = [first]
    while (written < writeCount) minutes.push(await writeForAMinute())
    const last = await writeForAMinute()
    minutes.push(last)
    return { writeCount: written, minutes, ratio: last.ratio / first.ratio }
  } finally {
    await Promise.all(started.map((system) => system.stop()))
  }
}

export function describeLong({ writeCount, ratio }: LongResult): string {
  const count = Math.round(writeCount / 1e6)
  return `${ratio.toFixed(2)} x the first minute after ${count} million writes, normalized to bare Node`
}

function describeMinute({ own, bare, ratio }: Minute): string {
  const rate = (turns: readonly Measurement[]) => `${Math.round(median(turns.map(rateOf)))}/s`
  return `${rate(own)}, ${ratio.toFixed(2)} x bare Node (${rate(bare)})`
}

function rateOf({ rate }: Measurement): number {
  return rate
}
