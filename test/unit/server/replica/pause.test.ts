/** Writes that reach a leader after a pause, before any of its timers has fired. */
import { expect, test, vi } from 'vitest'
import { ClientState } from '../../../../src/server/requests/writes.ts'
import { Member } from '../../../support/server/node-harness.ts'

const PAUSE_MS = 7_000

test.each<[string, (member: Member) => unknown]>([
  ['a write', (member) => member.write(new ClientState(), 'k')],
  ['a batch of sets', (member) => member.writeSets(new ClientState(), ['k', 'l'])],
  ['a forwarded write', (member) => member.hearForward('b', 3, 'k')],
])('%s gets the log time after the pause', async (_, submit) => {
  const member = await Member.start()
  await member.joinVoters('b', 2)
  await member.becomeLeader(3, 'c')
  const { log } = member.replica.raft
  const { clock } = member.machine.io
  const beforeMs = log.lastTimeMs
  vi.spyOn(clock, 'passedMs').mockReturnValue(clock.passedMs() + PAUSE_MS)
  await submit(member)
  expect(member.proposed()).toContain('k')
  expect(log.lastTimeMs - beforeMs).toBe(PAUSE_MS)
})
