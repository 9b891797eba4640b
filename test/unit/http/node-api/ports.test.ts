import { expect, test } from 'vitest'
import {
  nodeAddressesOf,
  nodePlanOf,
  socketAddressOf,
} from '../../../../src/http/node-api/ports.ts'
import { parseView } from '../../../../src/options/values.ts'

const SELF = { host: '10.10.0.5', port: 8080 }
const VIEW = parseView('10.10.0.2:8080, 10.10.0.3:8080,10.10.0.4:8080,10.10.0.5:8080,')

test('all nodes find the same load balancers, on the first three of the view', () => {
  const plan = nodePlanOf(SELF, VIEW, 2)
  expect(plan.balancers).toEqual(
    ['10.10.0.2', '10.10.0.3', '10.10.0.4'].map((host) => ({ host, port: 4080 })),
  )
  expect(plan.hasBalancer).toBe(false)
  const [first = SELF] = VIEW
  const other = nodePlanOf(first, VIEW, 2)
  expect(other.balancers).toEqual(plan.balancers)
  expect(other.hasBalancer).toBe(true)
  expect(other.self.balancerServer).toEqual(plan.balancers[0])
})

test.each([80, 3000, 5023, 5024, 8080, 65_535])(
  'other ports derive from port %i, and map back to it',
  (port) => {
    const places = nodeAddressesOf({ host: '::1', port })
    const ports = Object.values(places).map((address) => address.port)
    expect(new Set(ports).size).toBe(5)
    expect(Math.min(...ports.slice(1))).toBeGreaterThanOrEqual(1024)
    const { client, peer } = places
    const server = { cip: client.host, cport: client.port, sport: peer.port }
    expect(socketAddressOf(server)).toBe(`[::1]:${port}`)
  },
)

test('a node that is added may be missing in its own view', () => {
  expect(nodePlanOf({ host: '10.10.0.8', port: 8080 }, VIEW).hasBalancer).toBe(false)
})

test.each([
  ['0.0.0.0:8080', 'a:8080', undefined, "other nodes can't reach 0.0.0.0"],
  ['a:8080', 'a:8080,a:9080', 1, 'nodes a:8080 and a:9080 would both use a:8080'],
  ['a:8080', 'a:8080,b:8080,c:8080', 2, '2 shards need 4 nodes, and the view has 3'],
  ['a:8080', '', undefined, 'the view names no node'],
])('%s in %s with %s shards is refused', (self, view, shardCount, why) => {
  const [address = SELF] = parseView(self)
  expect(() => nodePlanOf(address, parseView(view), shardCount)).toThrow(why)
})
