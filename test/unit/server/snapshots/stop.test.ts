/** A stop waits only for a snapshot that shortens the restart, or that the data needs. */
import { expect, test } from 'vitest'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { CLUSTER, DATA, loadData, Member } from '../../../support/server/node-harness.ts'

const GROUP = `${DATA}/groups/0`
const VALUE = 'v'.repeat(MIB / 2)

/** A follower without a snapshot, whose log sets each key `roundCount` times. */
async function memberWith(keyCount: number, roundCount = 1): Promise<Member> {
  const member = await Member.start()
  await member.joinVoters('b', 1)
  for (let at = 0; at < keyCount * roundCount; at++) {
    const { last } = member.replica.raft.log
    const command = Buffer.from(`set key${at % keyCount} 0 0 ${VALUE.length}\r\n${VALUE}\r\n`)
    const entry = member.entry(1, last.index + 1, { kind: 'command', command })
    await member.hearAppend('b', 1, last, [entry], entry.index)
  }
  return member
}

/** Stops the member while the first write of a snapshot stalls. @returns the snapshot's files. */
async function stopDuring(
  { machine, replica }: Member,
  begin: () => unknown = () => replica.keystore.begin(),
  stallMs = 10,
): Promise<string[]> {
  const release = machine.hold('write', `${GROUP}/keystore`)
  begin()
  await machine.advance()
  const stopped = replica.stop()
  await machine.advance(stallMs)
  release()
  await machine.advance(10)
  await stopped
  expect(machine.failures).toEqual([])
  return (await machine.disk.list(GROUP)).filter((name) => name.startsWith('keystore'))
}

test('a snapshot that saves no time is cancelled, and the log restores the items', async () => {
  const member = await memberWith(10)
  expect(await stopDuring(member)).toEqual([])
  const { io } = member.machine
  const { machine } = await loadData(io, CLUSTER)
  expect(machine.items.count).toBe(10)
})

test('a snapshot that replaces a much longer log is finished', async () => {
  expect(await stopDuring(await memberWith(10, 3))).toEqual(['keystore'])
})

test('a slow disk ends the wait, for a snapshot in flight and for a last snapshot', async () => {
  expect(await stopDuring(await memberWith(10, 3), undefined, 2_000)).toEqual([])
  expect(await stopDuring(await memberWith(10, 3), () => {}, 2_000)).toEqual([])
})

test('a repair is finished, however long it takes', async () => {
  const member = await memberWith(10)
  const repair = () => member.replica.keystore.repair('the log is damaged')
  expect(await stopDuring(member, repair, 2_000)).toEqual(['keystore'])
})

test('a backup whose snapshot is cancelled names the stop', async () => {
  const member = await memberWith(10)
  const errors: string[] = []
  const backUp = () =>
    member.replica.keystore.openBackup().catch((error) => errors.push(error.message))
  await stopDuring(member, backUp)
  expect(errors).toEqual(['this server is stopping'])
})
