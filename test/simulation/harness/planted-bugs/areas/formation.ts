/** Bugs in how a list of peers forms its cluster. */
import type { Bugs } from '../plant.ts'

export const FORMATION_BUGS: Bugs = {
  'silence-founds': {
    what: 'a silent peer counts as empty',
    plan: ['formation', 'lost majority'],
    trips: 'a list of peers has one cluster',
    edit: [
      'server/discovery/peer-list/formation-rules.ts',
      'whyNotEmpty(reply, round) ?? []',
      "(reply.kind === 'silent' ? null : whyNotEmpty(reply, round)) ?? []",
    ],
  },
  'founder-accepts-writes': {
    what: 'the founder accepts writes while it is alone',
    plan: ['formation'],
    trips: 'a forming cluster accepts no write',
    edit: [
      'server/members/membership.ts',
      'isForming && voterCount < FLOOR_MAX ? next : complete',
      'complete',
    ],
  },
}
