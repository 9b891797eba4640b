import net, { type AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { createNodeIo } from '../../../src/io/node-js.ts'
import { member, status } from '../../support/bin/sightings.ts'

const io = createNodeIo()

let listener: net.Server
let answer: string

beforeEach(async () => {
  listener = net.createServer((socket) => {
    socket.on('error', () => {})
    socket.end(`${answer}\r\nend\r\n`)
  })
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
})

afterEach(() => listener.close())

const withMember = (differs: object) =>
  JSON.stringify({ ...status(), members: [{ ...member(1), ...differs }] })

const SHARD = {
  shard: 0,
  group: null,
  leader: null,
  whyNoLeader: null,
  membership: null,
  members: [],
}

const address = () => ({ host: '127.0.0.1', port: (listener.address() as AddressInfo).port })

test.each([
  status(),
  status({ shards: [{ ...SHARD, ranges: [[1, 2]] }] }),
  // A later version adds fields and roles.
  { ...status(), later: 1, members: [{ ...member(1), role: 'witness', later: 2 }] },
  status({ leader: null, whyNoLeader: 'no server has registered', members: [] }),
  // As a server tells it of others, and one that is older than this.
  status({
    reads: undefined as never,
    members: [member(1, { role: null, alive: null, term: null })],
  }),
])('a valid status is accepted', async (told) => {
  answer = JSON.stringify(told)
  expect(JSON.stringify(await fetchStatus(io, [address()]))).toBe(answer)
})

test.each([
  ['nothing', ''],
  ['no JSON', 'ERROR'],
  ['an end of a line', '\n'],
  ['null', 'null'],
  ['a text', '"status"'],
  ['a list', '[]'],
  ['an object of another kind', '{}'],
  ['invalid members', '{"members":[{}]}'],
  ['an invalid leader', JSON.stringify({ ...status(), leader: 7 })],
  ['a text for a number', withMember({ lastIndex: '7' })],
  [
    'an invalid hash range',
    JSON.stringify({ ...status(), shards: [{ ...SHARD, ranges: [[2, 1]] }] }),
  ],
  ['a member that lacks something', withMember({ note: undefined })],
])('a peer that answers %s does not speak this protocol', async (_, line) => {
  answer = line
  const who = `load balancer 127.0.0.1:${address().port}`
  await expect(fetchStatus(io, [address()])).rejects.toThrow(
    new Error(`${who} does not speak this protocol`),
  )
  await expect(fetchStatus(io, [address(), address()], 'server')).rejects.toThrow(
    /^a server does not speak this protocol; a server does not speak this protocol$/,
  )
})

test('a wildcard server address resolves to the host that was queried', async () => {
  answer = JSON.stringify(status({ members: [member(1, { cip: '0.0.0.0' }), member(2)] }))
  const { members } = await fetchStatus(io, [address()])
  expect(members.map(({ cip }) => cip)).toEqual(['127.0.0.1', member(2).cip])
})
