/** A server whose cluster is being upgraded to sessions while its leader is lost. */
import { expect, test } from 'vitest'
import { ClientState } from '../../../../src/server/requests/writes.ts'
import { Member, SELF } from '../../../support/server/node-harness.ts'

test('a write does not overtake one that waits for a session unknown to the next leader', async () => {
  const member = await Member.start()
  await member.joinVoters('b', 1, 6)
  const members = [SELF, 'b', 'c'].map((id) => {
    return { id, voter: true, cip: id, cport: 7001, sip: id, sport: 6001 }
  })
  const config = { members, floor: 2, protocol: 10 }
  const upgrade = member.entry(1, 2, { kind: 'config', config })
  await member.hearAppend('b', 1, { term: 1, index: 1 }, [upgrade])
  const lane = new ClientState()
  member.write(lane, 'first')
  await member.machine.advance(10)
  expect(member.forwards()).toEqual(['b in term 1: ']) // asks for a session

  // The entry was on no majority.
  await member.hearAppend('c', 2, { term: 1, index: 1 }, [member.entry(2, 2)])
  member.write(lane, 'second')
  await member.machine.advance(10)
  expect(member.forwards().join()).not.toContain('second')
})
