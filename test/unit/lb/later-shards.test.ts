/**
 * Shards bootstrapped later inherit the replication factor of their cluster, whatever flags say.
 */
import { expect, test } from 'vitest'
import { DEFAULT_COORDINATOR_TIMING } from '../../../src/lb/coordinator.ts'
import { ShardCoordinators } from '../../../src/lb/shards.ts'
import type { Report } from '../../../src/protocol/cluster/balancer.ts'
import { emptyReport } from '../../support/lb/reports.ts'

function reportOf(id: string, differs: Partial<Report> = {}): Report {
  return { ...emptyReport(id), ...differs }
}

test.each([true, false])(
  'the cluster has one replica: %s, and the flag says otherwise',
  (isSingle) => {
    const shards = new ShardCoordinators({
      nowMs: 0,
      records: [{ cluster: 'c1', formedBy: null }],
      placed: new Map(),
      count: 1,
      isSingle: !isSingle,
      directory: 'lb',
      timing: DEFAULT_COORDINATOR_TIMING,
      random: () => 0,
      createClusterId: () => 'c2',
    })
    const leader = reportOf('s1', {
      role: 'leader',
      leader: 's1',
      cluster: 'c1',
      voter: true,
      term: 2,
      lastIndex: 9,
      division: { number: 1, wanted: 2, groups: ['c1', null], ended: [] },
      ...(isSingle && { isSingle }),
    })
    const forms = new Set<boolean>()
    for (let nowMs = 0; nowMs < 5_000; nowMs += 500) {
      const actions = [leader, ...['s2', 's3', 's4'].map((id) => reportOf(id))].flatMap(
        (server) => {
          const from = { host: server.sip, port: server.sport }
          return shards.receive(nowMs, { type: 'register', server, place: 0 }, from)
        },
      )
      for (const action of [...actions, ...shards.tick(nowMs)]) {
        if (action.kind === 'save') shards.clusterSaved(action.record)
        else if (action.message.type === 'form') forms.add(action.message.isSingle === true)
      }
    }
    expect([...forms]).toEqual([isSingle])
  },
)
