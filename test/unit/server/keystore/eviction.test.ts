import { beforeEach, expect, test } from 'vitest'
import { parsePrefixList } from '../../../../src/protocol/cluster/eviction-settings.ts'
import { keyCommand } from '../../../../src/protocol/commands/commands.ts'
import { loadLine } from '../../../../src/protocol/commands/migration-lines.ts'
import { evictLine, type Victim } from '../../../../src/protocol/commands/removal-lines.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { EvictionPolicy } from '../../../../src/server/keystore/eviction-policy.ts'
import { PINNED } from '../../../../src/server/keystore/item.ts'
import { itemBytes } from '../../../../src/server/keystore/item-store.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { EMPTY_CONFIG } from '../../../../src/server/raft/config.ts'
import { appliedEntry } from '../../../support/server/keystore/applied-entry.ts'

const START_MS = 1_700_000_000_000
const VALUE = Buffer.from('v')

let machine: StateMachine

beforeEach(() => {
  machine = new StateMachine()
  configure(['all'], ['kept'])
})

function apply(body: string | Buffer): void {
  machine.apply(appliedEntry(machine.appliedIndex + 1, START_MS, body))
}

function configure(evict: string[], keep: string[]): void {
  const config = { ...EMPTY_CONFIG, protocol: 11, eviction: { version: 1, evict, keep } }
  machine.apply({ ...appliedEntry(machine.appliedIndex + 1, START_MS, 'config {}\r\n'), config })
}

function victimOf(key: string): Victim {
  const { casUnique = 0, expiresAtMs = 0 } = machine.look(key) ?? {}
  return { key, casUnique, expiresAtMs }
}

function set(key: string, value = VALUE): Victim {
  apply(keyCommand('set', key, [0, 0, value.length], value))
  return victimOf(key)
}

test('an eviction removes only the items that are unchanged and still evictable', () => {
  const keys = ['plain', 'odd key\r\n%20\xff', 'read', 'written', 'touched', 'kept1', 'later']
  const victims = keys.map((key) => set(key))
  const lock = { key: 'lock', flags: 0, leftMs: 0, casUnique: 2n ** 63n, flush: 0, value: VALUE }
  apply(loadLine({ ...lock, marks: PINNED }))
  apply(loadLine({ ...lock, key: 'imported', marks: 0 }))
  victims.push(victimOf('lock'), victimOf('imported'), set('large', Buffer.alloc(100_000)))
  set('written')
  apply('touch touched 60\r\n')
  configure(['all'], ['kept', 'later'])
  machine.find('read', 1)
  apply(evictLine(victims))
  const left = [...machine.items].map(([key]) => key).sort()
  expect(left).toEqual(['kept1', 'later', 'lock', 'touched', 'written'])
  expect(machine.items.removals).toMatchObject({ evicted: 5, evictedUnfetched: 4 })
  expect(machine.items.keptBytes).toBe(2 * itemBytes(5, 1) + itemBytes(4, 1))
})

test('after a change of the settings, items are counted in steps while they change', () => {
  const { items } = machine
  const item = { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0, value: VALUE }
  configure([], [])
  for (let at = 0; at < 20_000; at++) machine.restoreItem(`${at % 4 ? 'page' : 'kept'}${at}`, item)
  configure(['all'], ['kept'])
  expect(items.evictable?.isCounting).toBe(true)
  expect(items.keptBytes / items.bytes).toBeCloseTo(0.25, 1)
  for (let at = 0; at < 400; at++) {
    if (at % 2) items.delete(`page${at}`)
    else machine.restoreItem(`page${at}`, { ...item, value: Buffer.alloc(100) })
  }
  while (items.evictable?.isCounting) items.countEvictable()
  const kept = [...items].filter(([key]) => key.startsWith('kept'))
  expect(items.keptBytes).toBe(kept.reduce((sum, [key]) => sum + itemBytes(key.length, 1), 0))
})

test('the policy offers each entry once, also if hashes collide', () => {
  const policy = new EvictionPolicy()
  for (const hash of [7, 7, 2 ** 32 - 1]) policy.add(hash, 100, 300)
  expect(policy.chooseVictim(new Set([7]))).toBe(2 ** 32 - 1)
  policy.remove(2 ** 32 - 1)
  policy.remove(7)
  expect(policy.chooseVictim(new Set())).toBe(7)
  expect(policy.chooseVictim(new Set([7]))).toBeNull()
  policy.remove(7)
  expect(policy.chooseVictim(new Set())).toBeNull()
})

test('neighbouring hashes are spread over the table, because snapshots are in hash order', () => {
  // The hand visits the slots in order. In one run of slots, each insertion would scan all of it.
  const policy = new EvictionPolicy()
  for (let hash = 0; hash < 500; hash++) policy.add(hash, 100, 100 * (hash + 1))
  const chosen = new Set<number>()
  while (chosen.size < 20) chosen.add(policy.chooseVictim(chosen) ?? 0)
  const hashes = [...chosen]
  expect(hashes).not.toEqual(hashes.toSorted((a, b) => a - b))
})

test('a scan of unread keys displaces no key that is read, and repeated reads make one hint', () => {
  const policy = new EvictionPolicy()
  const hot = Array.from({ length: 300 }, (_, at) => hashOf(`hot${at}`))
  for (const hash of hot) policy.add(hash, 100, 100_000)
  const victims: (number | null)[] = []
  for (let at = 0; at < 10_000; at++) {
    // Least recently used would lose them all: 1,200 keys are added between reads, and 1,000 fit.
    if (at % 1_200 === 700) {
      for (const hash of [...hot, ...hot]) policy.read(hash)
      expect(policy.takeHints()).toEqual(hot)
    }
    policy.add(hashOf(`cold${at}`), 100, 100_000)
    if (at < 700) continue
    victims.push(policy.chooseVictim(new Set()))
    policy.remove(victims.at(-1) ?? 0)
  }
  expect(hot.filter((hash) => victims.includes(hash))).toEqual([])
})

test('prefix lists are escaped, and invalid ones are explained', () => {
  expect(parsePrefixList(['none'])).toEqual([])
  expect(parsePrefixList(['a b', '100%', 'é', 'é'])).toEqual(['a%20b', '100%25', '%C3%A9'])
  expect(() => parsePrefixList(['all', 'a'])).toThrow('cannot be combined')
  expect(() => parsePrefixList(['session:*'])).toThrow('not a pattern')
  expect(() => parsePrefixList([''])).toThrow('cannot be empty')
  expect(() => parsePrefixList(['x'.repeat(1_001)])).toThrow('at most 32 prefixes and 1000 bytes')
})

/** A read-through cache of 1 MB on `machine`, which evicts as a leader would. */
function use(key: string, valueBytes: number): boolean {
  if (machine.look(key, 0)) return true
  store(key, valueBytes)
  return false
}

function store(key: string, valueBytes: number): void {
  const { items } = machine
  set(key, Buffer.alloc(valueBytes))
  while (items.bytes > 1_000_000) {
    const hash = items.evictable?.policy.chooseVictim(new Set()) ?? 0
    apply(evictLine([victimOf(items.findEvictable(hash)?.key ?? '')]))
  }
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`)
}

test.each(['incr KEY 1', 'touch KEY 0', 'add KEY 0 0 1\r\n1', 'set KEY 0 0 1\r\n1'])(
  'counters outlast idle items if their only use is %j',
  (command) => {
    for (let round = 0; round < 4; round++) for (const key of names('old', 2_000)) use(key, 400)
    const busy = names('busy', 50)
    for (const key of busy) set(key, Buffer.from('1'))
    for (let round = 0; round < 30; round++) {
      for (const key of names(`new${round}:`, 200)) use(key, 400) || use(key, 400)
      expect(busy.filter((key) => !machine.look(key))).toEqual([])
      for (const key of busy) apply(`${command.replace('KEY', key)}\r\n`)
    }
  },
)

test.each([20, 1_000])(
  '%d small items that were read once survive three turnovers of large ones that are read twice',
  (count) => {
    const small = names('login', count)
    for (const key of small) use(key, 100) || use(key, 100)
    for (const key of names('page', 150)) for (let read = 0; read < 3; read++) use(key, 20_000)
    expect(small.filter((key) => machine.look(key)).length).toBeGreaterThan(0.9 * count)
  },
)

test('new items displace those that were once popular', () => {
  for (let round = 0; round < 10; round++) {
    for (const key of names('old', 900)) use(key, 1_000)
    for (const key of names(`scan${round}:`, 100)) use(key, 1_000)
  }
  const hitCounts = [1, 2, 3, 4, 5, 6].map(
    () => names('new', 700).filter((key) => use(key, 1_000)).length,
  )
  expect(hitCounts.at(-1)).toBeGreaterThan(650)
})

test('a large item among small ones stays long enough to be read', () => {
  for (const key of names('small', 20_000)) use(key, 10) || use(key, 10)
  use('large', 20_000)
  for (const key of names('more', 400)) use(key, 10)
  expect(use('large', 20_000)).toBe(true)
})

test.each([1, 2])(
  'a large item in use outlasts small ones that are only written, %d times',
  (times) => {
    let missCount = 0
    for (let round = 0; round < 24; round++) {
      for (const key of names(`visit${round}:`, 1_500)) {
        for (let count = 1; count < times; count++) set(key, Buffer.alloc(100))
        store(key, 100)
      }
      if (!use('menu', 100_000) && round >= 8) missCount++
    }
    expect(missCount).toBe(0)
  },
)
