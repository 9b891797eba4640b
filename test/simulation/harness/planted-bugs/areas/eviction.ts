/** Bugs in the choice of the items that are kept or evicted. */
import type { Bugs } from '../plant.ts'

const STATE_MACHINE = 'server/keystore/state-machine.ts'

export const EVICTION_BUGS: Bugs = {
  'token-use-not-sent': {
    what: 'a member that has missed reads never learns which sessions are in use',
    plan: ['token', 'returning users'],
    trips: 'returning users stay logged in',
    edit: ['server/replica/inbox.ts', 'useExchange.answer(message)', 'undefined'],
  },
  'form-beside-older-member': {
    what: 'a cluster logs forms that an older member would ignore',
    plan: ['cheap', 'eviction', 'older version'],
    trips: 'no older member meets a form',
    edit: [
      'server/replica/admin.ts',
      'const since = protocolForLists(eviction)',
      'const since = 0',
    ],
  },
  'form-ignored': {
    what: 'the keys of a kept form stay evictable',
    plan: ['keep', 'forms'],
    edit: ['server/keystore/evictable.ts', 'formsOf(keepId)', '[]'],
  },
  'keep-lock-evicted': {
    what: 'a lock is evicted like any kept item',
    plan: ['keep', 'no peers'],
    trips: 'a lock is never evicted',
    edit: [
      'server/keystore/item-store.ts',
      'return (this.#arena.marks(location) & PINNED) !== 0',
      'return false',
    ],
  },
  'keep-evicted-with-room': {
    what: 'a kept item is evicted although evictable items could make room',
    plan: ['keep', 'no peers'],
    trips: 'no kept item is evicted while there is room',
    edit: [
      'server/cache/eviction/last-resort.ts',
      'return keptBytes > this.#limitBytes() - this.cacheFloorBytes',
      'return true',
    ],
    moreEdits: [
      ['server/cache/eviction/last-resort.ts', 'Math.min(lackingBytes, spareBytes)', '0'],
    ],
  },
  'keep-write-overwritten': {
    what: 'an item that becomes kept overwrites a write that arrived while it was in transit',
    plan: ['keep', 'volatile cache'],
    trips: 'no old value returns',
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'if (!logged.find(key) && !this.transit.machineFor(key))',
      'if (!logged.find(key)) return this.transit.machineFor(key) ?? this.machine; if (false)',
    ],
    moreEdits: [
      [
        'server/cache/volatile/volatile-cache.ts',
        'if (this.listChange.isActive && this.listChange.claims(',
        'if (this.transit.machineFor(key)) return true\nif (this.listChange.claims(',
      ],
    ],
  },
  'keep-write-unlogged': {
    what: 'a key that is about to become kept is written to the volatile cache',
    plan: ['keep', 'volatile cache'],
    trips: 'no item is lost without a reason',
    edit: [
      'server/cache/volatile/volatile-cache.ts',
      'this.listChange.claims(command.key)',
      'false',
    ],
  },
  'keep-flush-spares-logged': {
    what: 'a flush spares the items that have become evictable on disk',
    plan: ['keep', 'volatile cache'],
    trips: 'a flush removes the evictable items',
    edit: ['server/cache/volatile/volatile-cache.ts', 'isFlush && this.#hasLoggedItems', 'false'],
  },
  'due-flush-takes-newer': {
    what: 'a delayed flush of the cache comes a second late, and removes the items of that second',
    plan: ['keep'],
    trips: 'no item is lost without a reason',
    edit: [
      STATE_MACHINE,
      '!isExpired(this.#cache.flushAtMs, timeMs) ||',
      '!isExpired(this.#cache.flushAtMs, timeMs - 1000) ||',
    ],
    moreEdits: [[STATE_MACHINE, 'atTime(this.#cache, timeMs)', 'this.#cache']],
  },
  'keep-start-undoes-config': {
    what: 'a start with unchanged options applies them again',
    plan: ['keep', 'no peers'],
    trips: 'a restart keeps the lists',
    edit: [
      'protocol/cluster/start-options.ts',
      'const record = stored.startOptions',
      'return options\nconst record = null',
    ],
    moreEdits: [
      [
        'protocol/cluster/start-options.ts',
        'return unionOf(wanted, withoutPrefixes(',
        'return given ?? unionOf(given, withoutPrefixes(',
      ],
    ],
  },
  'move-evict-kept': {
    what: 'items are evicted although their keys are kept',
    plan: ['moving', 'eviction'],
    edit: ['server/keystore/evictable.ts', '!this.#keep.covers(key)', 'true'],
  },
  'keep-never-evicts': {
    what: 'when-full evict finds no kept item to evict',
    plan: ['keep', 'no peers'],
    trips: 'when-full evict refuses no write',
    edit: ['server/cache/eviction/last-resort.ts', 'this.#victims.choose(lackingBytes, key)', '[]'],
  },
}
