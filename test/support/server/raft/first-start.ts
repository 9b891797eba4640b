/** The options of server a's core, whose log has one committed entry: its configuration. */
import type { Config, Entry } from '../../../../src/server/raft/types.ts'

export function firstStart<E extends Entry>(first: E, config: Config) {
  return {
    id: 'a',
    holder: 0,
    hardState: { term: 1, vote: '' },
    nowMs: 0,
    wallMs: 0,
    passedMs: 0,
    logTimeMs: 0,
    random: () => 0,
    log: {
      termRuns: [first],
      tail: [first],
      lastIndex: 1,
      lastTimeMs: 0,
      commitIndex: 1,
      configs: [{ index: 1, config }],
    },
  }
}
