/** Which peers get the commit index together with the outcomes of their writes. */
import { expect, test } from 'vitest'
import type { PeerMessage } from '../../../../src/server/peers/peer-messages.ts'
import {
  ForwardServer,
  type ForwardServerOptions,
} from '../../../../src/server/write/forward-server.ts'

test.each([
  ['a follower', { state: 'replicate', commitSent: 6 }, true],
  ['a follower that has the index', { state: 'replicate', commitSent: 7 }, false],
  ['a peer that may still be a candidate', { state: 'probe', commitSent: 0 }, false],
  ['a server of another shard', undefined, false],
])('%s', (_, progress, getsIndex) => {
  const types: string[] = []
  const raft = {
    id: 'a',
    role: 'leader',
    term: 3,
    log: { commitIndex: 7 },
    progressOf: () => progress,
  }
  const send = ({ type }: PeerMessage) => types.push(type)
  const server = new ForwardServer({ raft, send, wake() {} } as unknown as ForwardServerOptions)
  const requests = [{ id: 1, command: Buffer.from('delete k\r\n') }]
  server.receive({ type: 'forward', from: 'b', to: 'a', term: 2, requests })
  server.sendResults()
  expect(types).toEqual(getsIndex ? ['forwardResp', 'readIndexResp'] : ['forwardResp'])
})
