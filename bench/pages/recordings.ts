/** Parses recordings.txt, whose header describes the format. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../../test/support/root.ts'

export interface Step {
  readonly connection: string
  readonly command: string
  readonly keys: readonly string[]
  /** The words after the keys. */
  readonly args: readonly string[]
  /** Empty if the step has no reply. */
  readonly reply: string
  readonly overwrites: boolean
}

export interface Recording {
  readonly title: string
  readonly steps: readonly Step[]
}

/** Not a real page: it shows the cost of a durable write. */
const KEPT_SETS: Recording = {
  title: '20 kept sets',
  steps: Array.from({ length: 20 }, () => parseStep('1 set k1:50 0 3600 900 > STORED')),
}

export function readRecordings(): Recording[] {
  const recordings: { title: string; steps: Step[] }[] = []
  for (const line of readFileSync(join(ROOT, 'bench/pages/recordings.txt'), 'utf8').split('\n')) {
    if (line === '' || line.startsWith('#')) continue
    if (line.startsWith('[')) recordings.push({ title: line.slice(1, -1), steps: [] })
    else recordings.at(-1)?.steps.push(parseStep(line))
  }
  return [...recordings, KEPT_SETS]
}

function parseStep(line: string): Step {
  const [request = '', reply = '', note] = line.split(' > ')
  const [connection = '', command = '', ...words] = request.split(' ')
  const keys = words.filter((word) => word.includes(':'))
  const args = words.slice(keys.length)
  return { connection, command, keys, args, reply, overwrites: note === 'overwrites' }
}

export function isRead({ command }: Step): boolean {
  return command === 'get' || command === 'gets'
}

/** The size of the step's value; undefined if it sends none. */
export function valueBytes({ args: [_flags, _expiry, bytes] }: Step): number | undefined {
  return bytes === undefined ? undefined : Number(bytes)
}

/** The keys that must exist before the page, with the sizes of their values. */
export function initialItems({ steps }: Recording): Map<string, number> {
  const seen = new Set<string>()
  const items = new Map<string, number>()
  for (const step of steps) {
    for (const [at, key] of step.keys.entries()) {
      if (seen.has(key)) continue
      seen.add(key)
      const result = step.reply.split(' ')[at]
      if (isRead(step) && result !== 'miss') items.set(key, Number(result))
      else if (step.overwrites || result === 'DELETED') items.set(key, valueBytes(step) ?? 1)
    }
  }
  return items
}
