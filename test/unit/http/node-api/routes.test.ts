/** Messages and status codes of `raftcached node`, over a single-replica store and a mock cluster. */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { audited } from '../../../../src/http/audited.ts'
import { HttpFront } from '../../../../src/http/front.ts'
import { shardedKeyRoutes } from '../../../../src/http/node-api/keys.ts'
import {
  type ClusterView,
  type NodeCluster,
  shardedClusterRoutes,
} from '../../../../src/http/node-api/routes.ts'
import type { ShardControl } from '../../../../src/server/shards/control.ts'
import { AutoReplyStore, ask, MIB } from '../../../support/http/served.ts'
import { freePorts } from '../../../support/ports.ts'
import { io } from '../../../support/processes.ts'

const NODES = ['2', '3', '4', '5', '6'].map((end, at) => ({
  address: `10.10.0.${end}:8080`,
  shard: at % 2,
}))
const NEW = '10.10.0.8:8080'

const store = new AutoReplyStore()
let sight: ClusterView
/** Why nothing is known of the cluster; null if all is. */
let trouble: string | null
/** What the control was asked for, and what it says. */
let asked: unknown[]
let refusal: string | null

const cluster: NodeCluster = {
  self: '10.10.0.3:8080',
  async look() {
    if (trouble !== null) throw new Error(trouble)
    return sight
  },
  async add(address) {
    return (await this.look()).nodes.every((node) => node.address !== address)
  },
  async remove(address) {
    return (await this.look()).nodes.some((node) => node.address === address)
  },
}
const control: ShardControl = {
  async reshard(count) {
    asked.push(count)
    return refusal
  },
  async addMember(address, shard) {
    asked.push([address, shard])
    return refusal
  },
}

let front: HttpFront

beforeAll(async () => {
  front = await HttpFront.start({
    timers: io.timers,
    address: { host: '127.0.0.1', port: await freePorts(1) },
    connectionsMax: 100,
    memoryBytes: 64 * MIB,
    hosts: () => [],
    origins: () => [],
    routes: [
      ...audited(shardedClusterRoutes(cluster, control), store.audit),
      ...shardedKeyRoutes({ store, shardOf: () => 1, wallMs: () => 0 }),
    ],
  })
})

afterAll(() => front.stop())

beforeEach(() => {
  sight = { nodes: NODES, keyCounts: [204, null] }
  trouble = null
  asked = []
  refusal = null
})

async function reply(method: string, path: string, fields?: unknown): Promise<unknown[]> {
  const body = typeof fields === 'string' ? fields : JSON.stringify(fields)
  const answer = await ask(front.address.port, method, path, body === undefined ? {} : { body })
  expect(answer.headers['content-type']).toBe('application/json')
  return [answer.status, JSON.parse(Buffer.from(answer.body, 'latin1').toString())]
}

const SHARD = '/key-value-store-shard'
const VIEW = '/key-value-store-view'
const KEY = '/key-value-store/k'

test('a value is added, updated, read and deleted', async () => {
  const value = 'a "b" é\r\n😀'
  const rest = { 'causal-metadata': expect.stringMatching(/^\d+$/), 'shard-id': '1' }
  expect(await reply('PUT', KEY, { value: 'old', 'causal-metadata': '' })).toEqual([
    201,
    { message: 'Added successfully', replaced: false, ...rest },
  ])
  const updated = await reply('PUT', KEY, { value, 'causal-metadata': '1' })
  expect(updated).toEqual([200, { message: 'Updated successfully', replaced: true, ...rest }])
  const { 'causal-metadata': metadata } = updated[1] as Record<string, unknown>
  const message = 'Retrieved successfully'
  expect(await reply('GET', KEY)).toEqual([
    200,
    { doesExist: true, message, value, 'causal-metadata': metadata },
  ])
  expect(await reply('DELETE', KEY, { 'causal-metadata': metadata })).toEqual([
    200,
    { doesExist: true, message: 'Deleted successfully', ...rest },
  ])
  const missing = { doesExist: false, error: 'Key does not exist' }
  expect(await reply('GET', KEY)).toEqual([404, { ...missing, message: 'Error in GET' }])
  expect(await reply('DELETE', KEY)).toEqual([404, { ...missing, message: 'Error in DELETE' }])
  expect(await reply('PUT', KEY, { value: '' })).toMatchObject([201, { replaced: false }])
})

test.each([
  ['{}', 'Value is missing'],
  ['{"value":null}', 'Value is missing'],
  ['{"value":5}', 'Value is not a string'],
  ['{"value":"v","causal-metadata":5}', 'Causal metadata is not a string'],
  ['{"value":"\\ud800"}', 'Value contains an unpaired surrogate'],
  [`{"value":"${'x'.repeat(MIB + 1)}"}`, 'Value is too long'],
  ['', 'The body is not a JSON object'],
  ['[]', 'The body is not a JSON object'],
])('%.40s is refused: %s', async (body, error) => {
  expect(await reply('PUT', KEY, body)).toEqual([400, { error, message: 'Error in PUT' }])
})

test('a key may have 250 bytes', async () => {
  const path = `/key-value-store/${'k'.repeat(250)}`
  expect(await reply('PUT', path, { value: 'v' })).toMatchObject([201, {}])
  const error = 'Key is too long'
  expect(await reply('PUT', `${path}k`, { value: 'v' })).toMatchObject([400, { error }])
})

test('values stored by memcached clients are shown if they are text', async () => {
  const line = Buffer.from('set k 0 0 1\r\n')
  store.apply(Buffer.concat([line, Buffer.from([0xff]), Buffer.from('\r\n')]))
  expect(await reply('GET', KEY)).toMatchObject([406, { doesExist: true }])
})

test('without a majority requests are refused with the reason', async () => {
  store.isHeld = true
  const get = reply('GET', KEY)
  await expect.poll(() => store.barriers.length).toBe(1)
  store.confirm('no leader')
  expect(await get).toEqual([503, { error: 'no leader', message: 'Error in GET' }])
  const put = reply('PUT', KEY, { value: 'v' })
  await expect.poll(() => store.writes.length).toBe(1)
  store.finishWrite({ kind: 'unknown', why: 'no majority' })
  const error = 'outcome unknown: no majority'
  expect(await put).toEqual([503, { error, message: 'Error in PUT' }])
  store.release()
})

test('shards', async () => {
  expect(await reply('GET', `${SHARD}/shard-ids`)).toEqual([
    200,
    { message: 'Shard IDs retrieved successfully', 'shard-ids': '0,1' },
  ])
  expect(await reply('GET', `${SHARD}/node-shard-id`)).toEqual([
    200,
    { message: 'Shard ID of the node retrieved successfully', 'shard-id': '1' },
  ])
  expect(await reply('GET', `${SHARD}/shard-id-members/1`)).toEqual([
    200,
    {
      message: 'Members of shard ID retrieved successfully',
      'shard-id-members': '10.10.0.3:8080,10.10.0.5:8080',
    },
  ])
  expect(await reply('GET', `${SHARD}/shard-id-key-count/0`)).toEqual([
    200,
    { message: 'Key count of shard ID retrieved successfully', 'shard-id-key-count': 204 },
  ])
  expect(await reply('GET', `${SHARD}/shard-id-key-count/1`)).toMatchObject([503, {}])
  for (const wrong of ['2', '01', 'x', '-1']) {
    expect(await reply('GET', `${SHARD}/shard-id-members/${wrong}`)).toEqual([
      404,
      { error: 'Shard ID does not exist', message: 'Error in GET' },
    ])
  }
})

test('resharding requires two live nodes for each shard', async () => {
  const path = `${SHARD}/reshard`
  expect(await reply('PUT', path, { 'shard-count': 2 })).toEqual([
    200,
    { message: 'Resharding done successfully' },
  ])
  const few = 'Not enough nodes to provide fault-tolerance with the given shard count!'
  expect(await reply('PUT', path, { 'shard-count': 3 })).toEqual([400, { message: few }])
  for (const wrong of [0, 1.5, '2', null]) {
    expect(await reply('PUT', path, { 'shard-count': wrong })).toMatchObject([400, {}])
  }
  expect(await reply('PUT', path, {})).toMatchObject([400, { error: 'Shard count is missing' }])
  refusal = 'another one is under way'
  expect(await reply('PUT', path, { 'shard-count': 1 })).toEqual([
    503,
    { error: refusal, message: 'Error in PUT' },
  ])
  expect(asked).toEqual([2, 1])
})

test('a node becomes a member of a shard', async () => {
  const fields = { 'socket-address': NEW }
  expect(await reply('PUT', `${SHARD}/add-member/1`, fields)).toMatchObject([200, {}])
  expect(await reply('PUT', `${SHARD}/add-member/2`, fields)).toMatchObject([404, {}])
  refusal = 'it does not answer'
  const error = refusal
  expect(await reply('PUT', `${SHARD}/add-member/0`, fields)).toMatchObject([503, { error }])
  expect(asked).toEqual([
    [NEW, 1],
    [NEW, 0],
  ])
})

test('the view', async () => {
  const [first] = NODES
  const there = { 'socket-address': first?.address }
  const view = NODES.map(({ address }) => address).join()
  const message = 'View retrieved successfully'
  expect(await reply('GET', VIEW)).toEqual([200, { message, view }])
  expect(await reply('PUT', VIEW, { 'socket-address': NEW })).toEqual([
    201,
    { message: 'Replica added successfully to the view' },
  ])
  expect(await reply('PUT', VIEW, there)).toEqual([
    404,
    { error: 'Socket address already exists in the view', message: 'Error in PUT' },
  ])
  expect(await reply('DELETE', VIEW, there)).toEqual([
    200,
    { message: 'Replica deleted successfully from the view' },
  ])
  expect(await reply('DELETE', VIEW, { 'socket-address': NEW })).toEqual([
    404,
    { error: 'Socket address does not exist in the view', message: 'Error in DELETE' },
  ])
  for (const wrong of [{}, { 'socket-address': 5 }, { 'socket-address': 'http://a:1/' }]) {
    expect(await reply('PUT', VIEW, wrong)).toMatchObject([400, { message: 'Error in PUT' }])
  }
  trouble = 'this node has not joined yet'
  expect(await reply('GET', VIEW)).toEqual([503, { error: trouble, message: 'Error in GET' }])
})

test('a key that migrates while it is read is read again', async () => {
  await reply('PUT', KEY, { value: 'here' })
  store.leaves('k', 3)
  expect(await reply('GET', KEY)).toMatchObject([200, { value: 'here' }])
})

test('a change and its subject are in the audit trail before the change is made', async () => {
  let lastEntry: string | undefined
  const reshard = vi.spyOn(control, 'reshard').mockImplementation(async () => {
    lastEntry = store.audited.at(-1)
    return null
  })
  const path = '/key-value-store-shard/reshard'
  await ask(front.address.port, 'PUT', path, { body: '{"shard-count":2}' })
  reshard.mockRestore()
  expect(lastEntry).toContain(`: PUT ${path}: started: shard-count 2`)
})
