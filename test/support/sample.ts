/** A matrix that repeats one check runs a sample in the release gate, and runs whole with LONG=1. */
import { VERSION } from '../../bin/lib/environment.ts'

const STRIDE = 3

/**
 * Takes every third row. The sample rotates with the version, so three consecutive minor releases
 * cover the whole matrix.
 * @param shift Gives similar matrices different samples.
 */
export function sampleOf<Row>(rows: readonly Row[], shift = 0): readonly Row[] {
  return process.env.LONG ? rows : sampleAt(VERSION, rows, shift)
}

export function sampleAt<Row>(version: string, rows: readonly Row[], shift = 0): Row[] {
  const rotation = version.split('.', 3).reduce((sum, part) => sum + Number.parseInt(part, 10), 0)
  const stride = Math.min(STRIDE, rows.length)
  return rows.filter((_, at) => (at + rotation + shift) % stride === 0)
}
