/** Bugs in the log and the snapshots. */
import type { Bugs } from '../plant.ts'

export const STORAGE_BUGS: Bugs = {
  'session-left-out': {
    what: 'snapshots omit the sessions',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'a snapshot equals the state at its index',
    edit: ['server/snapshots/keystore-files.ts', 'view,\n      sessions,', 'view, [],'],
  },
  'ack-before-sync': {
    what: 'an entry is acknowledged before it is durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'durable on a majority',
    edit: [
      'server/log/log-store.ts',
      'this.#durable.write(all, offset)',
      'this.#newest.write(all, offset)',
    ],
  },
  'seal-left-loose': {
    what: 'a batch is written after a seal that is not durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edit: ['server/log/log-store.ts', 'const loose = this.#looseSeal', 'const loose = null'],
  },
  'room-over-entries': {
    what: 'a batch is written into space that is still being preallocated, and is overwritten',
    plan: ['cheap', 'bulk writer'],
    edit: [
      'server/log/preallocation.ts',
      'return this.#making !== null && end > this.#end',
      'return false',
    ],
  },
  'memory-too-soon': {
    what: 'a log buffer is reused while its entries are still needed',
    plan: ['cheap', 'bulk writer'],
    edit: ['server/log/log-memory.ts', 'lastIndex >= firstIndex', 'false'],
    moreEdits: [
      // A freed buffer would cause a TypeError, which is no evidence.
      ['server/log/log-memory.ts', 'free(bytes.buffer as ArrayBuffer)', 'bytes.fill(0)'],
    ],
  },
  'page-cache-trusted': {
    what: 'data that is readable at startup is assumed to be durable',
    plan: ['cheap', 'no cache mode', 'no readers'],
    edit: ['server/log/log-store.ts', 'unsealedFirst === null ? []', 'true ? []'],
  },
  'snapshot-beside-items': {
    what: 'a received snapshot is loaded beside the old items',
    plan: ['cheap', 'tiny segments', 'over three servers', 'no readers'],
    trips: 'a snapshot is loaded into the memory of the old items',
    edit: [
      'server/snapshots/snapshot-exchange.ts',
      'const items = this.#options.items()',
      'const items = new (this.#options.items().constructor)()',
    ],
  },
  'snapshot-adds-flush': {
    what: 'loading a snapshot schedules a flush',
    plan: ['cheap', 'no cache mode', 'no readers'],
    trips: 'equal keystores at equal index',
    edit: [
      'server/keystore/state-machine.ts',
      'this.#flushAtMs = flushAtMs',
      'this.#flushAtMs = timeMs + 60000',
    ],
  },
  'reserve-overrun': {
    what: 'a server that is short of space writes more than is free',
    plan: ['cheap', 'no cache mode', 'no readers', 'out of room', 'few faults'],
    trips: 'the disk reserve is never used up',
    edit: [
      'server/limits/disk-watch.ts',
      'freeBytes(directory).catch(() => null)',
      "freeBytes(directory).catch(() => null); if (freeBytes < 2 ** 24) await io.disk.open(directory + '/spare', { create: true }).then((file) => file.write([Buffer.alloc(freeBytes + 1)], 0))",
    ],
  },
  'lost-files-ignored': {
    what: 'a member does not watch its files',
    plan: ['cheap', 'no cache mode', 'no readers', 'lost files', 'few faults', 'over two servers'],
    trips: 'a member stops once its files are gone',
    edit: ['server/log/file-watch.ts', 'const file of files()', 'const file of []'],
  },
}
