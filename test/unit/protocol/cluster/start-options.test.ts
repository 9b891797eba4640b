import { describe, expect, test } from 'vitest'
import {
  type EvictionLists,
  NO_EVICTION,
  withLists,
} from '../../../../src/protocol/cluster/eviction-settings.ts'
import { persistsSessions } from '../../../../src/protocol/cluster/settings.ts'
import {
  bootstrapSettings,
  describeChanged,
  describeOverridden,
  NO_ITEMS,
  optionNeedingEviction,
  type StartOptions,
  type StoredSettings,
  withStartOptions,
} from '../../../../src/protocol/cluster/start-options.ts'

const ITEMS = { count: 10, bytes: 1_000 }
const FLAGS = {
  keep: ['a:'],
  except: ['a:lock'],
  isCacheMode: true,
  isVolatile: true,
  whenFull: 'evict',
  itemSizeMax: 2_048,
  ownLimitBytes: 5_000,
} as const

/** The settings pass through JSON, as in the log. */
function start(
  stored: StoredSettings,
  options: Partial<StartOptions>,
  items = ITEMS,
): StoredSettings {
  return JSON.parse(
    JSON.stringify(withStartOptions(stored, { evicts: true, ...options }, items, 0)),
  )
}

function configured(stored: StoredSettings, lists: Partial<EvictionLists>): StoredSettings {
  return { ...stored, eviction: withLists(stored.eviction ?? NO_EVICTION, lists, 0) }
}

const FIRST = start({}, FLAGS, NO_ITEMS)

test('the first start applies all options', () => {
  expect(FIRST).toMatchObject({
    eviction: { evict: ['all'], keep: ['a:'], except: ['a:lock'] },
    cacheMode: 'on',
    whenFull: 'evict',
    itemSizeMax: 2_048,
  })
})

describe('unchanged options', () => {
  const { cacheMode: _, whenFull: __, ...plain } = FIRST

  test.each([
    ['emptied lists', configured(FIRST, { keep: [], except: [] })],
    ['the item size', { ...FIRST, itemSizeMax: 1_024 }],
    ['the modes', plain],
    ['the end of eviction', configured(plain, { evict: [] })],
  ])('do not undo %s, and the difference is reported', (_name, stored) => {
    const options = { evicts: true, ...FLAGS }
    expect(start(stored, FLAGS)).toEqual(stored)
    expect(start(start(stored, {}), FLAGS, NO_ITEMS)).toEqual(stored)
    expect(optionNeedingEviction(stored, options, ITEMS)).toBeNull()
    expect(describeOverridden(stored, options)).not.toEqual([])
  })

  test('neither undo nor report an added prefix', () => {
    const stored = configured(FIRST, { keep: ['a:', 'b:'] })
    expect(start(stored, FLAGS)).toEqual(stored)
    expect(describeOverridden(stored, { evicts: true, ...FLAGS })).toEqual([])
  })

  test('include -M', () => {
    const stored = configured(start({}, { evicts: false }), { evict: ['all'] })
    expect(start(stored, { evicts: false })).toEqual(stored)
  })

  test('are not applied together with a changed one', () => {
    const stored = configured(plain, { evict: [] })
    expect(start(stored, { ...FLAGS, ownLimitBytes: 9_000 }).eviction).toEqual(stored.eviction)
  })
})

test('a changed list spares the prefixes that raftcached config has added', () => {
  const stored = configured(FIRST, { keep: ['a:', 'b:'] })
  expect(start(stored, { keep: ['c:'] }).eviction?.keep).toEqual(['c:', 'a:', 'b:'])
  expect(start(stored, { keep: [] }).eviction?.keep).toEqual(['b:'])
  expect(start(stored, { evict: ['page:'] }).eviction?.evict).toEqual(['page:'])
})

test.each([
  ['keep', 'a:', 'c:', ['c:', 'a:'], 'keep --remove a:'],
  ['keep', 'all', 'c:', ['all'], 'keep c:'],
  ['keepId', '{hex:32}', '{uuid}', ['{uuid}', '{hex:32}'], "keep-id --remove '{hex:32}'"],
] as const)('a start only adds to %s, although it omits %s', (name, former, given, list, edit) => {
  const stored = start({}, { [name]: [former] }, NO_ITEMS)
  const next = start(stored, { [name]: [given] })
  expect(next.eviction?.[name]).toEqual(list)
  expect(describeChanged(stored, next).at(-1)).toContain(`run raftcached config ${edit}`)
  expect(start(next, { [name]: [given] })).toEqual(next)
})

test('a changed list omits the prefixes that raftcached config has removed', () => {
  expect(start(configured(FIRST, { keep: [] }), { keep: ['a:', 'c:'] }).eviction?.keep).toEqual([
    'c:',
  ])
})

test('the command that applies an overridden list drops no other prefix', () => {
  const stored = configured(FIRST, { keep: ['a:', 'b:'] })
  const adviceFor = (...keep: string[]) => describeOverridden(stored, { evicts: true, keep }).join()
  expect(adviceFor('a:', 'c:')).toContain('run raftcached config keep --add a: c:')
})

test('a list that does not fit applies at a later start', () => {
  const keep = ['a:', ...Array.from({ length: 31 }, (_, at) => `p${at}:`)]
  const options = { keep: ['a:', 'new:'] }
  const full = start(configured(FIRST, { keep }), options)
  expect(full.eviction?.keep).toEqual(keep)
  expect(describeOverridden(full, { evicts: true, ...options }).join()).toContain('32')
  expect(start(configured(full, { keep: ['a:'] }), options).eviction?.keep).toEqual(options.keep)
})

test('a changed setting is reported', () => {
  expect(describeChanged(FIRST, start(FIRST, { whenFull: 'refuse' }))).toEqual([
    'the options have changed the setting when-full from "evict" to "refuse"',
  ])
})

test('-M ends every kind of eviction, and its removal applies the other options again', () => {
  const off = start(FIRST, { evicts: false })
  expect([off.eviction?.evict, off.cacheMode, off.whenFull]).toEqual([[], undefined, undefined])
  expect(start(off, FLAGS)).toMatchObject({
    eviction: { evict: ['all'] },
    cacheMode: 'on',
    whenFull: 'evict',
  })
})

test('eviction that stays off for the stored items begins with an -m that holds them', () => {
  const deferred = start(start({}, { ownLimitBytes: 500 }), {})
  expect(deferred.eviction).toBeUndefined()
  expect(start(deferred, { ownLimitBytes: 2_000 }).eviction?.evict).toEqual(['all'])
})

describe('a directory without a record', () => {
  test('keeps what either side keeps', () => {
    const stored = configured({}, { evict: ['all'], keep: ['a:', 'b:'], except: ['a:x', 'b:lock'] })
    const options = { keep: ['a:', 'c:'], except: ['c:lock'] }
    const next = start(stored, options)
    expect(next.eviction).toMatchObject({ keep: ['a:', 'b:', 'c:'], except: ['b:lock', 'c:lock'] })
    expect(start(next, options)).toEqual(next)
  })

  test('stays in cache mode if the evict lists have nothing in common', () => {
    const stored = configured({ cacheMode: 'on' }, { evict: ['page:'] })
    expect(start(stored, { evict: ['fragment:'] })).toMatchObject(stored)
  })

  test('stays without eviction if that was turned off', () => {
    expect(start(configured({}, { evict: [] }), FLAGS).eviction?.evict).toEqual([])
  })
})

test('a new cluster evicts only if an option asks for that', () => {
  expect(bootstrapSettings({ evicts: true, ownLimitBytes: 1 }, 0)).toEqual({})
  expect(bootstrapSettings({ evicts: true, keep: ['a:'], isVolatile: true }, 0)).toEqual({
    eviction: { version: 1, evict: ['all'], keep: ['a:'] },
    cacheMode: 'on',
  })
})

test('the advice for -M ends cache mode first, because that needs eviction', () => {
  expect(describeOverridden(start({}, FLAGS), { evicts: false })).toContainEqual(
    expect.stringContaining('raftcached config cache-mode off && raftcached config evict none'),
  )
})

test('the advice that turns eviction on protects the sessions first', () => {
  expect(describeOverridden({}, { evicts: true, whenFull: 'evict' })).toContainEqual(
    expect.stringMatching(/keep --add PREFIX, and then run raftcached config evict all && /),
  )
})

describe('cache mode', () => {
  const KEEP = { keep: ['a:'] }
  const evicting = start({}, {}, NO_ITEMS)
  /** As version 0.9.0 has left a store that was started with `--keep a:`. */
  const { cacheMode: _, ...released } = start({}, KEEP, NO_ITEMS)

  test.each<[string, StoredSettings, Partial<StartOptions>, 'on' | undefined]>([
    ['a new store has a prefix', {}, KEEP, 'on'],
    ['a new store has a form', {}, { keepId: ['{hex:64}'] }, 'on'],
    ['the first prefix is added', evicting, KEEP, 'on'],
    ['nothing is kept', {}, {}, undefined],
    ['the store does not evict', {}, { ...KEEP, evicts: false }, undefined],
    ['an option declines it', {}, { ...KEEP, isCacheMode: false }, undefined],
    [
      'an earlier option has declined it',
      start({}, { isCacheMode: false }, NO_ITEMS),
      KEEP,
      undefined,
    ],
    ['a store is upgraded', released, KEEP, undefined],
    ['a second prefix is added', released, { keep: ['a:', 'b:'] }, undefined],
    ['a store without a record is upgraded', configured({}, { evict: ['all'] }), KEEP, undefined],
  ])('if %s', (_name, stored, options, mode) => {
    expect(start(stored, options, NO_ITEMS).cacheMode).toBe(mode)
  })

  test('a new cluster with a prefix has it', () => {
    expect(bootstrapSettings({ evicts: true, ...KEEP }, 0).cacheMode).toBe('on')
  })
})

test('the choice of possible sessions lasts until a start with a volatile cache alone', () => {
  const persisting = start({}, { isVolatile: true, persistsSessions: true }, NO_ITEMS)
  const { persistSessions: _, ...released } = persisting
  for (const stored of [persisting, released]) {
    expect(persistsSessions(start(stored, {}))).toBe(true)
    expect(persistsSessions(start(start(stored, { isVolatile: true }), {}))).toBe(false)
  }
  expect(FIRST).not.toHaveProperty('persistSessions')
})
