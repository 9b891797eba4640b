/** Bugs in the log and the snapshots. */
import type { Bugs } from '../plant.ts'

export const STORAGE_BUGS: Bugs = {
  'session-left-out': {
    what: 'snapshots omit the sessions',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [['server/snapshots/keystore-files.js', 'header, view, sessions,', 'header, view, [],']],
  },
  'ack-before-sync': {
    what: 'an entry is acknowledged before it is durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [
      [
        'server/log/log-store.js',
        'this.#durable.write(all, offset)',
        'this.#newest.write(all, offset)',
      ],
    ],
  },
  'seal-left-loose': {
    what: 'a batch is written after a seal that is not durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [['server/log/log-store.js', 'const loose = this.#looseSeal;', 'const loose = null;']],
  },
  'room-over-entries': {
    what: 'a batch is written into space that is still being preallocated, and is overwritten',
    plan: ['cheap', 'bulk writer'],
    edits: [
      [
        'server/log/preallocation.js',
        'return this.#making !== null && end > this.#end;',
        'return false;',
      ],
    ],
  },
  'memory-too-soon': {
    what: 'a log buffer is reused while its entries are still needed',
    plan: ['cheap', 'bulk writer'],
    edits: [
      ['server/log/log-memory.js', 'lastIndex >= firstIndex', 'false'],
      // A freed buffer would cause a TypeError, which is no evidence.
      ['server/log/log-memory.js', 'free(bytes.buffer)', 'bytes.fill(0)'],
    ],
  },
  'page-cache-trusted': {
    what: 'data that is readable at startup is assumed to be durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edits: [['server/log/log-store.js', 'unsealedFirst === null ? []', 'true ? []']],
  },
}
