import { expect, test } from 'vitest'
import { MemberRelay } from '../../../../src/server/relay/relay.ts'
import { RelayStream } from '../../../../src/server/relay/relay-stream.ts'

const address = { sip: '10.0.0.1', sport: 6001, cip: '10.0.0.1', cport: 11211 }
const members = ['own', 'target'].map((id) => ({ ...address, id, voter: true }))

test('a member that keeps up with an outdated snapshot goes on relaying', () => {
  const timers = { after: () => {}, soon: () => {} }
  const machine = { config: { members }, appliedIndex: 847 }
  const raft = { id: 'own', role: 'follower', leaderId: 'target' }
  let replica: object | null = null
  let receive = (_: Buffer) => {}
  const relay = new MemberRelay({
    io: { clock: { monotonicMs: () => 0 }, timers },
    logger: { info: () => {} },
    transport: {
      connect(_: unknown, { onData }: { onData: typeof receive }) {
        receive = onData
        return { write: () => {}, destroy: () => {} }
      },
    },
    own: () => ({ id: 'own', cluster: 'c', term: 1, isAdmitted: true }),
    isLoading: () => false,
    replica: () => replica,
    onChange: () => {},
  } as never)
  relay.addCandidate({ host: address.sip, port: address.sport })
  const writeAll = (chunks: Buffer[]) => receive(Buffer.concat(chunks))
  const target = new RelayStream({ writeAll } as never, timers as never)
  const report = (appliedIndex: number) => {
    const roles = { isLeader: true, isServing: true, isStopping: false, needsLogin: false }
    const state = { cluster: 'c', term: 1, appliedIndex, logTimeMs: 0, itemSizeMax: 1, members }
    target.report({ type: 'targetState', ...roles, ...state })
    target.flush()
  }
  report(951)
  replica = { raft, machine, policy: { mayPin: true } }
  report(951)
  expect(relay.routeOf()).toBe('relay')
  machine.appliedIndex = 951
  report(990)
  expect(relay.routeOf()).toBe('replica')
})
