/** An interface without a carrier keeps its address and its routes, but Node.js does not list it. */
import { expect, test, vi } from 'vitest'
import { AddressWatch } from '../../../src/server/discovery/token/address-watch.ts'
import type { OwnAddress } from '../../../src/server/discovery/token/own-address.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Host } from '../harness/environment/host.ts'

const IP = '10.0.0.3'

test('the peer port stays bound while the carrier goes and returns', async () => {
  const { world, network } = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  let hasCarrier = true
  const ownAddress: Partial<OwnAddress> = {
    choose: async () => ({ advertised: IP, bound: IP }),
    ownIpsOf: async () => (hasCarrier ? [IP] : []),
  }
  const bind = vi.fn(async () => {})
  await new AddressWatch({
    io: new Host(world, network, 'member').boot(),
    logger: { info: () => {}, warn: () => {}, error: () => {} },
    id: 'a',
    ownAddress: ownAddress as OwnAddress,
    peers: { bind, unbind: async () => {} },
    members: () => [],
    hints: () => [],
    isConnected: () => false,
    onAdvertised: () => {},
  }).start()
  hasCarrier = false
  await world.runFor(3_000)
  hasCarrier = true
  await world.runFor(1_000)
  expect(bind).toHaveBeenCalledTimes(1)
})
