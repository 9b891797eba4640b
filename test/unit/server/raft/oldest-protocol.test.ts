/** Only the state machine knows the rules of older protocols, so nothing new is logged under them. */
import { expect, test } from 'vitest'
import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { Scenario } from '../../../support/server/raft/scenario.ts'

const OLDER = `protocol=${OLDEST_PEER_PROTOCOL - 1}`
const REFUSED = 'refused: configPending'

test('a leader logs no command and no other configuration before the oldest protocol', () => {
  const cluster = Scenario.withLeader(`1 2 3 ${OLDER}`)
  expect(cluster.run('propose 1 x')).toBe(REFUSED)
  expect(cluster.run(`config 1 1 2 3 | 4 ${OLDER}`)).toBe(REFUSED)
  cluster.run('stop 3', `config 1 1 2 3 protocol=${OLDEST_PEER_PROTOCOL}`, 'deliver')
  expect(cluster.write(1)).toBe(true)
})
