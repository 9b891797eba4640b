import { expect, test } from 'vitest'
import {
  LOST_MS,
  lostServerStatuses,
  withLoss,
  withoutLoss,
  withoutResolvedLosses,
} from '../../../../src/server/members/losses.ts'
import type { Config, ConfigMember } from '../../../../src/server/raft/types.ts'

const CENSUS = { unixMs: 10 * LOST_MS, elsewhereCount: 0 }

function member(id: string, host = id): ConfigMember {
  return { id, voter: true, cip: host, cport: 1, sip: host, sport: 2 }
}

/** Five servers, of which `x` and then `y` were lost. */
const TWO_LOST = ['x', 'y'].reduce<Config>(
  (config, id) => withLoss(config, member(id), 5, CENSUS),
  {
    members: ['a', 'b', 'c'].map((id) => member(id)),
    floor: 3,
  },
)

function lostAfterJoin(config: Config, joiner: ConfigMember): string[] | undefined {
  const joined = { ...config, members: [...config.members, joiner] }
  return withoutResolvedLosses(joined, CENSUS).lost?.map(({ id }) => id)
}

test('a new server replaces one lost server: itself, that at its address, or the oldest', () => {
  expect(lostAfterJoin(TWO_LOST, member('y', 'elsewhere'))).toEqual(['x'])
  expect(lostAfterJoin(TWO_LOST, member('new', 'y'))).toEqual(['x'])
  expect(lostAfterJoin(TWO_LOST, member('new'))).toEqual(['y'])
})

test('after one removal is confirmed, one new server is enough', () => {
  const confirmed = withoutLoss(TWO_LOST, 'x')
  expect(withoutResolvedLosses(confirmed, CENSUS).lost).toMatchObject([{ id: 'y' }])
  expect(lostAfterJoin(confirmed, member('new'))).toBeUndefined()
})

test.each([
  [LOST_MS - 1, 2],
  [LOST_MS, 0],
  [-LOST_MS, 0],
])('%i ms after the removal, %i servers are reported', (passedMs, count) => {
  const unixMs = CENSUS.unixMs + passedMs
  expect(lostServerStatuses(TWO_LOST, unixMs)).toHaveLength(count)
  expect(withoutResolvedLosses(TWO_LOST, { ...CENSUS, unixMs }).lost ?? []).toHaveLength(count)
})
