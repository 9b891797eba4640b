/**
 * Publishes calls on the tracing channel `raftcached:call`. Traces end up in other systems, and a key
 * may be a session's ID. So subscribers get no result, only the start of a key, and no error's message.
 */
import { tracingChannel } from 'node:diagnostics_channel'
import type { CallTrace } from './api.ts'
import { StoreError } from './errors.ts'

const channel = tracingChannel<CallTrace>('raftcached:call')
/** A first word that is followed by a separator and more. */
const KEY_GROUP = /^[A-Za-z][a-z_-]{0,19}[:/](?=.)/

/** @param key As the program has named it; empty if the call has none, or many. */
export function traced<T>(operation: string, key: string, call: () => Promise<T>): Promise<T> {
  if (!channel.hasSubscribers) return call()
  let result: Promise<T>
  const run = async () => {
    result = call()
    await result.catch((error) => Promise.reject(withoutDetails(operation, error)))
  }
  const trace = { operation, keyGroup: KEY_GROUP.exec(key)?.[0] ?? '' }
  const end = () => result
  return channel.tracePromise(run, trace).then(end, end)
}

function withoutDetails(operation: string, error: unknown): Error {
  if (!(error instanceof StoreError)) return new Error(`${operation}: its callback has failed`)
  return new StoreError(error.code, `${operation} has failed: ${error.code}`, error.definite)
}
