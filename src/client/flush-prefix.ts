/** Implements `flushAll` for a client with a key prefix. Servers flush only all keys, so it deletes each key. */
import type { FlushOptions } from './api.ts'
import { StoreError } from './errors.ts'
import { failureOfAll } from './join.ts'
import { deleteListedRequest, type LibraryRequest, statsRequest } from './requests.ts'

const BATCH_KEYS = 1_000

export interface FlushCalls {
  /** Resolves when the client's earlier calls have ended. */
  untilTurn(): Promise<unknown>
  /** Lists the stored keys with the prefix. */
  keys(): AsyncIterable<string>
  call<T>(request: LibraryRequest): Promise<T>
}

export async function flushPrefix({ delayS, all }: FlushOptions, calls: FlushCalls): Promise<void> {
  if (delayS) throw refusal('cannot delay a flush: omit delayS')
  await calls.untilTurn()
  if (all !== true) {
    const settings = await calls.call<Map<string, string>>(statsRequest('settings'))
    if (settings.get('cache_mode') === 'on') {
      throw refusal(
        'cannot spare the kept keys in cache mode: pass { all: true } to delete them too',
      )
    }
  }
  let hasDeleted = false
  const deleteAll = async (keys: readonly string[]): Promise<void> => {
    const outcomes = await Promise.allSettled(
      keys.map((key) => calls.call({ ...deleteListedRequest(key), isUnordered: true })),
    )
    const errors = outcomes.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []))
    hasDeleted ||= errors.length < keys.length
    if (errors.length > 0) throw failureOfAll(errors, false)
  }
  try {
    const batch: string[] = []
    for await (const key of calls.keys()) {
      if (batch.push(key) === BATCH_KEYS) await deleteAll(batch.splice(0))
    }
    await deleteAll(batch)
  } catch (error) {
    if (!hasDeleted || !(error instanceof StoreError)) throw error
    throw new StoreError(
      'unknown',
      `flushAll: ${error.message}; some keys are deleted: call it again`,
    )
  }
}

function refusal(why: string): StoreError {
  return new StoreError('invalid', `flushAll: a client with a keyPrefix ${why}`)
}
