/**
 * Runs seeded sequences against a reference and a subject. Each kind of difference is reported
 * once, shrunk to the few requests that show it.
 */
import { type Answer, converse, type Endpoint } from './conversation.ts'
import { describeMessage, type Message } from './message.ts'
import {
  type Batch,
  type IsExcused,
  type Protocol,
  randomSequence,
  type Sequence,
} from './sequence.ts'
import { shrink } from './shrink.ts'

const PREFIXES = 36 ** 5
/** `z` starts no number and is no meta flag, so a misplaced key means the same to both servers. */
const PREFIX_FIRST = 'z'
/** Sequences per round. Those that may overlap run concurrently, and then the exclusive ones. */
const CHUNK = 400
/** Further differences are only counted. */
const FINDINGS_MAX = 40

export interface Discrepancy {
  readonly reference: readonly Answer[]
  readonly subject: readonly Answer[]
  /** A signature that similar discrepancies share. */
  readonly signature: string
}

export interface Finding extends Discrepancy {
  readonly seed: number
  readonly sequence: Sequence
}

export interface Plan {
  readonly firstSeed: number
  readonly count: number
  /** Number of concurrent sequences. */
  readonly parallel: number
  readonly protocol?: Protocol
  /** Report a sequence as it is, because faults make its difference hard to reproduce. */
  readonly isUnshrunk?: boolean
  readonly isExcused: IsExcused
  readonly onFinding: (finding: Finding) => void
  readonly onProgress?: (done: number, requestCount: number) => void
}

export class Comparison {
  readonly #reference: Endpoint
  readonly #subject: Endpoint
  /** Random, because keys from earlier runs may remain. */
  #prefix = Math.floor(Math.random() * PREFIXES)

  constructor(reference: Endpoint, subject: Endpoint) {
    this.#reference = reference
    this.#subject = subject
  }

  /** @returns how many sequences were answered differently. */
  async run(plan: Plan): Promise<number> {
    const signatures = new Set<string>()
    let differing = 0
    let requestCount = 0
    const compare = async ({ seed, sequence }: { seed: number; sequence: Sequence }) => {
      requestCount += requestsOf(sequence).length
      const discrepancy = await this.compare(sequence)
      if (!discrepancy) return
      differing++
      if (signatures.has(discrepancy.signature) || signatures.size >= FINDINGS_MAX) return
      signatures.add(discrepancy.signature)
      if (plan.isUnshrunk) return plan.onFinding({ seed, sequence, ...discrepancy })
      plan.onFinding({ seed, ...(await this.#shrink(sequence, discrepancy)) })
    }
    for (let done = 0; done < plan.count; done += CHUNK) {
      const cases = Array.from({ length: Math.min(CHUNK, plan.count - done) }, (_, at) => {
        const seed = plan.firstSeed + done + at
        return { seed, sequence: randomSequence(seed, plan.isExcused, plan.protocol) }
      })
      const queue = cases.filter(({ sequence }) => !sequence.isAlone)
      const work = async () => {
        for (let next = queue.pop(); next; next = queue.pop()) await compare(next)
      }
      await Promise.all(Array.from({ length: plan.parallel }, work))
      for (const one of cases) if (one.sequence.isAlone) await compare(one)
      plan.onProgress?.(done + cases.length, requestCount)
    }
    return differing
  }

  async compare(sequence: Sequence): Promise<Discrepancy | null> {
    this.#prefix = (this.#prefix + 1) % PREFIXES
    const prefix = PREFIX_FIRST + this.#prefix.toString(36).padStart(5, '0')
    const [reference, subject] = await Promise.all([
      converse(this.#reference, sequence, prefix),
      converse(this.#subject, sequence, prefix),
    ])
    const signature = difference(reference, subject, prefix)
    return signature === null ? null : { reference, subject, signature }
  }

  async #shrink(
    sequence: Sequence,
    discrepancy: Discrepancy,
  ): Promise<Discrepancy & { sequence: Sequence }> {
    let best = { sequence, ...discrepancy }
    await shrink(sequence, async (smaller) => {
      const found = await this.compare(smaller)
      if (found?.signature !== discrepancy.signature) return false
      best = { sequence: smaller, ...found }
      return true
    })
    return best
  }
}

/**
 * The signature of the first difference, or null if there is none. A timeout on both servers also
 * counts, because nothing was compared.
 */
function difference(
  reference: readonly Answer[],
  subject: readonly Answer[],
  prefix: string,
): string | null {
  const flatten = (answers: readonly Answer[]) =>
    answers.flatMap(({ lines, end }) => [...lines, `(${end})`])
  const theirs = flatten(reference)
  const ours = flatten(subject)
  if (theirs.includes('(silent)') && ours.includes('(silent)')) return 'both are silent'
  const at = theirs.findIndex((line, index) => line !== ours[index])
  if (at === -1) return theirs.length === ours.length ? null : '(nothing) | more'
  const both = `${theirs[at]} | ${ours[at]}`.replaceAll(prefix, '')
  return both.replace(/[\d#]+/g, '#').slice(0, 300)
}

export function requestsOf({ batches }: Sequence): Message[] {
  return batches.flatMap(({ requests }) => requests)
}

/** Formats the requests and each server's replies. */
export function describeFinding({ seed, sequence, reference, subject }: Finding): string {
  const lines = [`seed ${seed}:`]
  for (const [at, batch] of sequence.batches.entries()) {
    for (const request of batch.requests) lines.push(`  > ${printable(describeMessage(request))}`)
    const theirs = reference[at]
    const ours = subject[at]
    if (JSON.stringify(theirs) === JSON.stringify(ours)) {
      lines.push(`  both:      ${describeAnswer(theirs, batch)}`)
    } else {
      lines.push(`  memcached: ${describeAnswer(theirs, batch)}`)
      lines.push(`  here:      ${describeAnswer(ours, batch)}`)
    }
  }
  return lines.join('\n')
}

function describeAnswer(answer: Answer | undefined, { ends }: Batch): string {
  if (!answer) return '(none)'
  const isExpected = answer.end === (ends ? 'closed' : 'answered')
  const end = isExpected ? [] : [`(${answer.end})`]
  const text = [...answer.lines.map(printable), ...end].join(' | ') || '(nothing)'
  return text.replace(/(?:MN \| ){9,}/g, 'MN | ... | ')
}

const NAMES = new Map([
  ['\u0100', '<newest unique>'],
  ['\u0101', '<earlier unique>'],
  ['\u0102', '<prefix>'],
  ['\u0103', '<prefix in base64>'],
])

function printable(text: string): string {
  const escaped = JSON.stringify(text).slice(1, -1)
  return escaped
    .replace(/[\u0100-\u0103]/g, (mark) => NAMES.get(mark) ?? mark)
    .replace(/[\x7f-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)
    .replace(/(.)\1{30,}/g, (run) => `${run[0]}{${run.length}}`)
}
