/**
 * Runs `raftcached client watch`, which prints one line for each change until it is interrupted.
 */

import { explain } from '../../src/admin/explain.ts'
import type { Client, WatchEvent } from '../../src/client/api.ts'
import { keyBytes } from '../../src/client/key-strings.ts'
import { IS_LISTED } from '../../src/client/list-keys.ts'
import { decodeUtf8 } from '../../src/protocol/latin1.ts'
import { onOneLine, printableJson, valueJson } from '../../src/protocol/printable.ts'
import { EXIT, errorJson, UsageError } from './outcome.ts'
import { assertIntact } from './single.ts'

export interface WatchFlags {
  readonly prefix?: string
  readonly json?: boolean
  readonly timeout?: number
}

export const WATCH_HELP = `
Prints the current state and then each change, as "put KEY VALUE" or "delete KEY". Intermediate
values may be skipped. With --prefix, "synced" follows the current state.

If the watch has been out of sync for --timeout (default: 5000 ms), it prints "stale: REASON" and
keeps trying. It prints "synced" when it has caught up.

Examples:
  raftcached client watch greeting
  raftcached client watch --prefix services/ --json`

/** @throws UsageError unless there is either a key or a prefix. */
export function checkWatchTarget(key: string | undefined, { prefix }: WatchFlags): void {
  if ((key === undefined) === (prefix === undefined)) {
    throw new UsageError('watch takes either a key or --prefix; see raftcached client watch --help')
  }
  assertIntact(key ?? prefix ?? '')
}

/** Runs until a signal ends the process, or the watch fails. @returns the exit status. */
export async function runWatch(
  client: Client,
  key: string | undefined,
  { prefix = '', json, timeout }: WatchFlags,
): Promise<number> {
  const options = { timeoutMs: timeout, [IS_LISTED]: true }
  const show = (event: WatchEvent) =>
    print(json ? printableJson(eventJson(event)) : eventLine(event))
  if (key === undefined) {
    for await (const event of client.watch({ prefix }, options)) await show(event)
    return EXIT.done
  }
  let wasStale = false
  const items = client.watch(key, {
    ...options,
    onStale: (error) => {
      wasStale = true
      void show({ type: 'stale', error })
    },
    onSynced: () => void (wasStale && show({ type: 'synced' })),
  })
  for await (const item of items) {
    await show(item ? { type: 'put', key, item } : { type: 'delete', key })
  }
  return EXIT.done
}

/** Waits for a slow reader, so that the watch skips values instead of buffering them. */
function print(line: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(`${line}\n`, () => resolve()))
}

export function eventLine(event: WatchEvent): string {
  if (event.type === 'synced') return 'synced'
  if (event.type === 'stale') return `stale: ${explain(event.error)}`
  const head = `${event.type} ${onOneLine(bufferOf(event.key))}`
  return event.type === 'put' ? `${head} ${onOneLine(event.item.value)}` : head
}

export function eventJson(event: WatchEvent): object {
  if (event.type === 'stale')
    return { type: 'stale', ...errorJson(event.error, explain(event.error)) }
  if (event.type === 'synced') return event
  const head = { type: event.type, ...keyJson(event.key) }
  if (event.type === 'delete') return head
  const { value, flags, casUnique, expiresAtMs } = event.item
  return { ...head, ...valueJson(value), flags, casUnique: String(casUnique), expiresAtMs }
}

/** Many JSON parsers replace lone surrogates, so a key that is not UTF-8 is given in Base64 too. */
function keyJson(key: string): object {
  const bytes = bufferOf(key)
  return decodeUtf8(bytes) === null ? { key, keyBase64: bytes.toString('base64') } : { key }
}

function bufferOf(key: string): Buffer {
  return Buffer.from(keyBytes(key), 'latin1')
}
