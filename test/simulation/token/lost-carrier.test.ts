/** An interface without a carrier keeps its address and its routes, but Node.js does not list it. */
import { expect, test, vi } from 'vitest'
import { AddressWatch } from '../../../src/server/discovery/token/address-watch.ts'
import type { OwnAddress } from '../../../src/server/discovery/token/own-address.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Host } from '../harness/environment/host.ts'

const IP = '10.0.0.3'

async function startWatch(ownAddress: Partial<OwnAddress>) {
  const { world, network } = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  const bind = vi.fn(async () => {})
  const watch = new AddressWatch({
    io: new Host(world, network, 'member').boot(),
    logger: { info: () => {}, warn: () => {}, error: () => {} },
    id: 'a',
    ownAddress: ownAddress as OwnAddress,
    peers: { bind, unbind: async () => {} },
    members: () => [],
    hints: () => [],
    isConnected: () => false,
    onAdvertised: () => {},
  })
  await watch.start()
  return { world, watch, bind }
}

test('the peer port stays bound while the carrier goes and returns', async () => {
  let hasCarrier = true
  const { world, bind } = await startWatch({
    choose: async () => ({ advertised: IP, bound: IP }),
    ownIpsOf: async () => (hasCarrier ? [IP] : []),
  })
  hasCarrier = false
  await world.runFor(3_000)
  hasCarrier = true
  await world.runFor(1_000)
  expect(bind).toHaveBeenCalledTimes(1)
})

test('a lost address is reported until it returns, although the port stays bound', async () => {
  let hasAddress = true
  const { world, watch } = await startWatch({
    choose: async () => (hasAddress ? { advertised: IP, bound: IP } : null),
    ownIpsOf: async () => (hasAddress ? [IP] : []),
    whyWaiting: 'no route',
  })
  hasAddress = false
  await world.runFor(1_000)
  expect(watch.whyMissing).toBe('no route')
  hasAddress = true
  await world.runFor(1_000)
  expect(watch.whyMissing).toBe(null)
})
