/** What users see in each situation, with each store. docs/guarantees.md#outages sums it up. */
import type { Store } from './deployments.ts'

export interface Cell {
  /** All that the users see, in the words and the order of `describeSymptoms`. */
  readonly effects?: readonly string[]
  /** Effects that depend on a race, such as who wins an election. */
  readonly possibleEffects?: readonly string[]
  /** For the first pages of the outage. By default, no page waits. */
  readonly waitMsMax?: number
  readonly laterWaitMsMax?: number
  /** The code of a problem that `raftcached status` must report, or a part of its error. */
  readonly problem?: string
}

export type Row = Readonly<Partial<Record<Store, Cell>>>

const NO_LOGINS_OR_LOGOUTS = ['Logins fail.', 'Logouts fail.']
const NO_WRITES = ['Pages fail (Django, PHP).', ...NO_LOGINS_OR_LOGOUTS]
const NO_SERVER = [...NO_WRITES, 'Visitors are logged out (Django, Rails).']

/** With three machines, the site runs on the affected machine, which leads unless the row says otherwise. */
export const TABLE: Readonly<Record<string, Row>> = {
  'The network is cut for 3 s': {
    memcached: { waitMsMax: 4_000 },
    'One server, volatile cache': { waitMsMax: 4_000 },
    'One server, cache mode': { waitMsMax: 4_000 },
    'Three machines': { waitMsMax: 5_000 },
  },
  'No majority: the only server is down, or the other two': {
    memcached: {
      effects: [
        'Pages fail (Django, PHP).',
        'Logins fail.',
        'Logouts fail (Django, PHP).',
        'Everyone is logged out.',
      ],
    },
    'One server, volatile cache': { effects: NO_SERVER },
    'One server, cache mode': { effects: NO_SERVER },
    'Three machines': {
      effects: NO_SERVER,
      waitMsMax: 6_000,
      possibleEffects: ['Sessions stay locked (PHP).'],
      problem: 'noQuorum',
    },
  },
  'Every disk has only 48 MiB free, and the store is small': {
    memcached: {},
    'One server, volatile cache': { problem: 'diskLow' },
    'One server, cache mode': { problem: 'diskLow' },
    'Three machines': { problem: 'diskLow' },
  },
  'Another program fills every disk': {
    memcached: {},
    'One server, volatile cache': { effects: ['Logins fail.'], problem: 'diskFull' },
    'One server, cache mode': {
      effects: ['Pages fail (Django, PHP).', 'Logins fail.', 'Logouts fail (PHP).'],
      problem: 'diskFull',
    },
    'Three machines': {
      effects: ['Pages fail (Django, PHP).', 'Logins fail.', 'Logouts fail (PHP).'],
      problem: 'diskFull',
    },
  },
  'Another program fills one disk of three': {
    'Three machines': { problem: 'diskFull' },
  },
  'The disk becomes read-only, until a reboot': {
    memcached: { effects: ['Everyone is logged out.'] },
    'One server, volatile cache': { effects: NO_LOGINS_OR_LOGOUTS, problem: 'diskFailed' },
    'One server, cache mode': { effects: NO_WRITES, problem: 'diskFailed' },
    'Three machines': {
      effects: NO_SERVER,
      waitMsMax: 6_000,
      laterWaitMsMax: 2_000,
      possibleEffects: ['Sessions stay locked (PHP).'],
      problem: 'cannot start',
    },
  },
  'After a stop, raftcached cannot start until its disk is writable': {
    memcached: { effects: ['Everyone is logged out.'] },
    'One server, volatile cache': {
      effects: NO_SERVER,
      waitMsMax: 6_000,
      laterWaitMsMax: 2_000,
      problem: 'cannot start',
    },
    'One server, cache mode': {
      effects: NO_SERVER,
      waitMsMax: 6_000,
      laterWaitMsMax: 2_000,
      problem: 'cannot start',
    },
    'Three machines': {
      effects: NO_SERVER,
      waitMsMax: 6_000,
      laterWaitMsMax: 2_000,
      problem: 'cannot start',
    },
  },
  'The disk stalls for 10 s': {
    memcached: {},
    'One server, volatile cache': { effects: NO_LOGINS_OR_LOGOUTS, waitMsMax: 6_000 },
    'One server, cache mode': { effects: NO_WRITES, waitMsMax: 6_000 },
    'Three machines': {},
  },
  "A follower's disk stalls for 10 s": {
    'Three machines': {},
  },
  'Abandoned sessions fill the memory, and the cache needs a third of it': {
    memcached: {},
    'One server, volatile cache': {
      effects: ['Most cached pages must be rendered again.'],
      problem: 'cacheStarved',
    },
    'One server, cache mode': {
      effects: ['Most cached pages must be rendered again.'],
      problem: 'cacheStarved',
    },
    'Three machines': {
      effects: ['Most cached pages must be rendered again.'],
      problem: 'cacheStarved',
    },
  },
}
