/**
 * Makes a burst of library calls on one key without awaiting them, and checks that they took effect
 * in the order made. Each write appends its own number, so every read shows the order so far.
 */
import { type Client, StoreError } from '../../../../src/client/client.ts'
import type { World } from '../environment/world.ts'

const CALLS_MAX = 12

/** A write is `open` if its outcome is unknown. It may then take effect at any later time. */
type Outcome = 'applied' | 'refused' | 'open' | { readonly seen: readonly number[] }

/**
 * @param key No other call may use it. The item may vanish, as by a flush.
 * @param pause Waits for a random time up to this limit.
 * @returns a description of the first violation, or null.
 */
export async function checkOrderedCalls(
  world: World,
  client: Client,
  key: string,
  pause: (msMax: number) => Promise<void>,
): Promise<string | null> {
  const isCreated = await client.set(key, '').then(
    () => true,
    () => false,
  )
  if (!isCreated) return null
  await pause(1_000) // a fault may begin meanwhile
  const readRatio = world.pick([0, 0.3, 0.6])
  const calls: Promise<Outcome>[] = []
  for (let left = world.integer(2, CALLS_MAX); left > 0; left--) {
    const isRead = world.chance(readRatio)
    calls.push(isRead ? read(world, client, key) : write(world, client, key, calls.length))
    if (world.chance(0.2)) await pause(5)
  }
  calls.push(read(world, client, key))
  const outcomes = await Promise.all(calls)
  await client.delete(key).catch(() => {})
  for (const [at, outcome] of outcomes.entries()) {
    if (typeof outcome === 'string') continue
    const seen = outcome.seen.filter((number) => outcomes[number] !== 'open')
    const wanted = [...outcomes.keys()].filter((each) => each < at && outcomes[each] === 'applied')
    if (String(seen) !== String(wanted)) return `call ${at} on ${key} read ${seen}, not ${wanted}`
  }
  return null
}

function read(world: World, client: Client, key: string): Promise<Outcome> {
  const reading = world.chance(0.8)
    ? client.get(key)
    : client.get([key, `${key}-other`]).then((values) => values.get(key))
  return reading.then(
    (value) => (value ? { seen: String(value).split(',').slice(1).map(Number) } : 'refused'),
    failure,
  )
}

function write(world: World, client: Client, key: string, number: number): Promise<Outcome> {
  const options = world.chance(0.1) ? { timeoutMs: world.between(1, 300) } : {}
  const writing = world.chance(0.9)
    ? client.append(key, `,${number}`, options)
    : client.update(key, (value) => (value ? `${value},${number}` : undefined), options)
  return writing.then((isStored) => (isStored ? 'applied' : 'refused'), failure)
}

function failure(error: unknown): Outcome {
  if (!(error instanceof StoreError)) throw error
  return error.definite ? 'refused' : 'open'
}
