import { expect, test } from 'vitest'
import {
  areSameSettings,
  joinedSettings,
  SETTING_VALUES,
  SETTINGS,
  settingNamed,
  settingsOf,
  withPortableReads,
  withSetting,
  wordOf,
} from '../../../../src/protocol/cluster/settings.ts'
import { hasShape } from '../../../../src/protocol/cluster/shape.ts'
import { parseLine, type Request } from '../../../../src/protocol/memcached/requests.ts'
import { auditedAction } from '../../../../src/server/memcached/actions.ts'

test.each(SETTINGS)('$name has an audited request, and a default that can be stored', (setting) => {
  const { request, defaultWord, canonical } = setting
  const parsed = parseLine([request, defaultWord]) as Request
  expect(auditedAction(parsed)).toBe(`${request} ${defaultWord}`)
  expect([canonical(defaultWord), canonical(''), canonical('x')]).toEqual([defaultWord, null, null])
  const values = withSetting({}, setting, defaultWord)
  expect([hasShape(values, SETTING_VALUES), wordOf(setting, values)]).toEqual([true, defaultWord])
})

test('an item size is a plain number within the bounds', () => {
  const words = ['1024', '02048', '1023', '1m', '16777217']
  expect(words.map(settingNamed('item-size').canonical)).toEqual(['1024', '2048', null, null, null])
})

test('a chosen quorum is recorded, but is no field for the releases', () => {
  const config = { floor: 2, itemSizeMax: 2_048, reads: 'lease' } as const
  const next = withSetting(config, settingNamed('reads'), 'quorum')
  expect(next.reads).toBe('quorum')
  expect(withPortableReads(next)).toStrictEqual({ floor: 2, itemSizeMax: 2_048 })
  expect(settingsOf(config)).toStrictEqual({ itemSizeMax: 2_048, reads: 'lease' })
  expect([areSameSettings(config, settingsOf(config)), areSameSettings(config, next)]).toEqual([
    true,
    false,
  ])
})

test('joined shards allow the largest items, and use leases only if all did', () => {
  expect(joinedSettings([{}, {}])).toStrictEqual({})
  expect(joinedSettings([{ itemSizeMax: 2_048, reads: 'lease' }, {}])).toStrictEqual({
    itemSizeMax: 2 ** 20,
  })
  expect(joinedSettings([{ reads: 'lease' }, { reads: 'lease' }])).toStrictEqual({ reads: 'lease' })
})
