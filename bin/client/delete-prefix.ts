/**
 * Runs `raftcached client delete --prefix`, which lists the keys with a prefix and deletes each.
 */
import { InvalidArgumentError } from 'commander'
import { StoreError } from '../../src/client/errors.ts'
import { IS_LISTED } from '../../src/client/list-keys.ts'
import type { Io } from '../../src/io/io.ts'
import { printableJson } from '../../src/protocol/printable.ts'
import { groupedDigits } from '../../src/protocol/words.ts'
import { printProgress } from '../lib/output.ts'
import { assertNoPattern, type CliContext, callOptions, keysWith } from './commands.ts'
import { printKeys } from './keys.ts'
import { EXIT, UsageError } from './outcome.ts'
import { assertIntact } from './single.ts'

export interface DeleteFlags {
  readonly prefix?: string
  readonly dryRun?: boolean
  readonly json?: boolean
}

export const DELETE_PREFIX_HELP = `
With --prefix, every key that begins with it is deleted, including kept keys and locks. That is not
atomic: a key that is written meanwhile may remain. If it fails, run it again. The exit status
is 1 if no key has the prefix. The keys are listed with a watch, which needs read access.

  raftcached client delete --prefix page: --dry-run`

/** Deletes in flight. */
const BATCH_KEYS = 500
const PROGRESS_MS = 2_000

export function onlyPrefix(prefix: string, previous: string | undefined): string {
  if (previous !== undefined) throw new InvalidArgumentError('Delete one prefix at a time.')
  return prefix
}

/** @throws UsageError unless there is either a key or a prefix. */
export function checkDeleteTarget(key: string | undefined, { prefix, dryRun }: DeleteFlags): void {
  if ((key === undefined) === (prefix === undefined)) {
    throw new UsageError(
      'delete takes either a key or --prefix; see raftcached client delete --help',
    )
  }
  if (prefix === undefined && dryRun) throw new UsageError('--dry-run is for --prefix')
  if (prefix === '')
    throw new UsageError('the prefix is empty: raftcached client flush --all removes all items')
  assertNoPattern(prefix ?? '')
  assertIntact(prefix ?? '')
}

/** @returns the exit status. */
export async function runDeletePrefix(
  io: Io,
  context: CliContext,
  flags: DeleteFlags,
): Promise<number> {
  const { prefix = '', dryRun = false, json = false } = flags
  const keys = keysWith(context, prefix)
  const count = dryRun ? await printKeys(keys, json) : await deleteKeys(io, context, keys)
  const what = `${keysText(count)} ${dryRun ? 'would be deleted' : 'deleted'}`
  if (json) process.stdout.write(`${printableJson({ prefix, count, dryRun })}\n`)
  else if (dryRun) printProgress(what)
  else process.stdout.write(`${what}\n`)
  return count > 0 ? EXIT.done : EXIT.no
}

async function deleteKeys(
  io: Io,
  context: CliContext,
  keys: AsyncIterable<string>,
): Promise<number> {
  let count = 0
  let shownMs = io.clock.monotonicMs()
  const options = { ...callOptions(context), [IS_LISTED]: true }
  const deleteAll = async (batch: readonly string[]): Promise<void> => {
    const deletes = batch.map(async (key) => {
      if (await context.client.delete(key, options)) count++
    })
    const failed = (await Promise.allSettled(deletes)).filter((each) => each.status === 'rejected')
    const worst = failed.find(({ reason }) => !reason.definite) ?? failed[0]
    if (worst) throw worst.reason
    if (io.clock.monotonicMs() < shownMs + PROGRESS_MS) return
    shownMs = io.clock.monotonicMs()
    printProgress(`${keysText(count)} deleted so far`)
  }
  try {
    const batch: string[] = []
    for await (const key of keys) {
      if (batch.push(key) === BATCH_KEYS) await deleteAll(batch.splice(0))
    }
    await deleteAll(batch)
    return count
  } catch (error) {
    if (count === 0 || !(error instanceof StoreError)) throw error
    // The command as a whole has had an effect.
    throw new StoreError('unknown', `${error.message}; ${keysText(count)} deleted: run it again`)
  }
}

function keysText(count: number): string {
  return `${groupedDigits(count)} ${count === 1 ? 'key' : 'keys'}`
}
