/** Few seeds meet a known limit, so these scripts provoke the limits, and check that their rows are narrow. */
import { expect, test } from 'vitest'
import { WHY_SKIPPED } from '../../src/server/memcached/pinned-reads.ts'
import type { Machine } from './harness/clusters/token-machine.ts'
import { exchangeAddresses } from './harness/deployment/addresses.ts'
import { cutBriefly, snapshotLimitsIn } from './harness/deployment/cuts.ts'
import type { DeploymentPlan } from './harness/deployment/deployment-plan.ts'
import { DeploymentRun } from './harness/deployment/deployment-run.ts'
import { shutDown } from './harness/deployment/shutdowns.ts'
import type { Site } from './harness/deployment/site.ts'
import { aimedFaults } from './harness/plans/draw-faults.ts'
import { nthSeed, planOf } from './harness/plans/presets.ts'

const SHIPPED = planOf(
  nthSeed(({ preset, features }) => preset === 'token' && features.includes('shipped settings')),
) as DeploymentPlan

/** Runs a script in place of the steps. Afterwards the site must become healthy, as in any seed. */
async function run(
  servers: number,
  script: (site: Site, leader: Machine, first: Machine, second: Machine) => unknown,
  settings: DeploymentPlan['settings'] = {},
) {
  const plan: DeploymentPlan = {
    ...SHIPPED,
    topology: { ...SHIPPED.topology, servers },
    settings: { ...SHIPPED.settings, ...settings },
    clients: [],
    faults: aimedFaults([]),
    steps: ['nothing'],
    breakage: null,
  }
  const { violation, limits } = await new DeploymentRun(plan, null, async (site) => {
    const [first, second] = site.machines.filter(({ isLeader }) => !isLeader) as [Machine, Machine]
    await script(site, site.leader as Machine, first, second)
  }).run()
  return violation ?? [...limits]
}

function renumber(site: Site, ...machines: Machine[]) {
  for (const [at, machine] of machines.entries()) {
    site.network.addresses.assigned.set(machine.host.name, `10.0.0.${at + 1}`)
    site.reboot(machine, 100)
  }
}

test('an invite reunites the members if only a copy has kept its address', async () => {
  const outcome = await run(3, async (site, leader, first, second) => {
    await site.world.runFor(1_000)
    leader.moveDisk(0)
    renumber(site, first, second)
  })
  expect(outcome).toEqual(['only a copy keeps its address'])
})

test('an invite reunites two members with different ports after an exchange of addresses', async () => {
  const outcome = await run(2, async (site, _, second) => {
    second.peerPort++
    second.kill(100)
    await site.checkHealthy()
    await exchangeAddresses(site)
  })
  expect(outcome).toEqual(['exchange between different ports'])
})

test('`moved` confirms a copy after one of three members has left', async () => {
  const outcome = await run(3, async (site, leader, copy, leaving) => {
    copy.moveDisk(1_000)
    leader.replica?.admin.remove(leaving.address.id)
    site.forget(leaving)
    await site.remove(leaving)()
    site.destroy(leaving)
  })
  expect(outcome).toEqual(['copy among fewer than three voters'])
})

test('`remove` takes the vote of the former ID of a copy', async () => {
  const outcome = await run(3, async (site, _, copy, leaving) => {
    copy.peerPort++
    copy.joinsAsCopy = true
    copy.moveDisk(0)
    await site.world.runFor(5_000, () => copy.id !== copy.copiedId)
    site.forget(leaving)
    await site.remove(leaving)()
    site.destroy(leaving)
  })
  expect(outcome).toEqual(['former ID of a copy'])
})

test('machines that have shut down beside a full disk are started again', async () => {
  const outcome = await run(4, async (site, leader, ...full) => {
    const { world, machines, visitors } = site
    for (const { host } of full) {
      host.disk.isFull = true
      world.after(10_000, () => {
        host.disk.isFull = false
      })
    }
    await visitors.whyNotServed([leader])
    await shutDown(
      site,
      machines.filter((each) => each !== leader && !full.includes(each)),
    )
  })
  expect(outcome).toEqual(['shutdown beside a full disk'])
})

test('a recovery follows the loss of two disks during two shutdowns', async () => {
  const outcome = await run(5, async (site, leader, ...stopping) => {
    for (const machine of stopping) machine.stopCleanly(1_000)
    await site.world.runFor(500)
    for (const machine of site.machines)
      if (machine !== leader && !stopping.includes(machine)) machine.swapDisk(100)
  })
  expect(outcome).toEqual(['disks lost during shutdowns'])
})

test('a server that returns from a short cut by a snapshot may fail requests', async () => {
  const script = async (site: Site) => {
    site.visitors.resume()
    // The cuts and the requests are drawn, and only some combinations meet the limit.
    for (let left = 10; left > 0; left--) await cutBriefly(site)
    site.visitors.pause()
  }
  expect(await run(3, script, { segmentBytes: 1_000 })).toContain('read skipped by a snapshot')
})

test('a stall that no row describes fails the seed', async () => {
  const outcome = await run(3, (site, ...machines) => renumber(site, ...machines))
  expect(outcome).toBe('progress once faults are over: there is no leader')
})

test('a snapshot excuses no wrong value, and no other error', () => {
  const skipped = `SERVER_ERROR ${WHY_SKIPPED}`
  const unknown = 'SERVER_ERROR outcome unknown: leadership changed before it was confirmed'
  const limitsIn = (lines: string[], wasLeader = true) =>
    snapshotLimitsIn(lines.join('\r\n'), 'END\r\nSTORED\r\n2', wasLeader)
  expect(limitsIn([skipped, unknown, '2'])).toHaveLength(2)
  expect(limitsIn([skipped, 'STORED', '1'])).toBeNull()
  expect(limitsIn(['END', 'STORED', skipped])).toBeNull()
  expect(limitsIn(['END', unknown, '2'], false)).toBeNull()
  expect(limitsIn(['END', 'SERVER_ERROR not stored', '2'])).toBeNull()
})
