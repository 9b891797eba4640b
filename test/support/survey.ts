/** Surveys a memcached that has the given keys, without a network. */
import type { Io } from '../../src/io/io.ts'
import type { DumpedItem } from '../../src/transfer/memcached/listing.ts'
import type { Peer } from '../../src/transfer/memcached/peer.ts'
import { survey } from '../../src/transfer/memcached/survey.ts'

export const SURVEY_IO = { clock: { monotonicMs: () => 0 }, random: { float: () => 0.999 } } as Io

export function surveyOf(
  keys: readonly string[],
  {
    configured = [],
    ...options
  }: Parameters<typeof memcachedWith>[1] & { configured?: string[] } = {},
) {
  return survey(SURVEY_IO, [memcachedWith(keys, options)], configured)
}

export function memcachedWith(
  keys: readonly string[],
  { evictions = 'on', expiresS = 100, values = {} as Record<string, string> } = {},
): Peer {
  const settings = { evictions, maxbytes: '1048576', item_size_max: '1048576', tcpport: '11211' }
  const peer = {
    stats: async () => new Map(Object.entries(settings)),
    facts: async () => ({ evictionCount: 7 }),
    ask: async (requests: { key: string }[]) =>
      requests.map(({ key }) => ({ value: Buffer.from(values[key] ?? 'x', 'latin1') })),
    list: async (_: unknown, onItem: (item: DumpedItem) => void) => {
      for (const key of keys) onItem({ key, expiresS, accessedS: 0, casUnique: '1', bytes: 100 })
    },
  }
  return peer as unknown as Peer
}
