/** Bugs in how a starting member relays its clients' requests. */
import type { Bugs } from '../plant.ts'

export const RELAY_BUGS: Bugs = {
  'relay-returns-early': {
    what: 'a connection returns to the replica while its relayed writes are in flight',
    plan: ['token', 'slow start'],
    trips: 'a relayed connection keeps its order',
    edit: [
      'server/relay/relay.ts',
      'if (writer && writer.link !==',
      'if (writer && !this.#isEnded && writer.link !==',
    ],
  },
  'relay-opens-no-port': {
    what: 'a member opens its port only once it has loaded its data',
    plan: ['token', 'slow start'],
    trips: 'a loading member serves its clients',
    edit: ['server/server.ts', 'if (mayServe)', 'if (false)'],
  },
}
