/** The faults behind the rows of table.ts. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { APPLICATIONS } from '../../support/sites/applications.ts'
import { type Deployment, LIMIT_MIB } from './deployments.ts'
import type { Machine } from './machine.ts'

const MIB = 2 ** 20
/** A server measures its free space periodically. */
const DISK_CHECK_MS = 2_000
const ITEM_BYTES = 20_000
const BATCH_ITEMS = 100

export interface Situation {
  /** For how long users open pages. */
  readonly seconds: number
  /** The fault ends after `seconds`, even if pages still wait. Others last until the status is read. */
  readonly isTimed?: boolean
  readonly atFollower?: boolean
  /** The other stores have no cell. */
  readonly needsCluster?: boolean
  /** Runs before the users log in. @returns sentences for the cell. */
  prepare?(deployment: Deployment): Promise<string[]>
  begin?(deployment: Deployment): Promise<unknown>
  end?(deployment: Deployment): Promise<unknown>
}

function runOnAll(machines: readonly Machine[], script: string): Promise<unknown> {
  return Promise.all(machines.map((machine) => machine.run(script)))
}

/** A new server writes its reserve file only some seconds after its start. */
async function awaitReserveFiles({ store, servers }: Deployment): Promise<string[]> {
  if (store !== 'memcached') {
    const wait = "timeout 30 sh -c 'until test -s disk/data/reserve; do sleep 0.2; done'"
    await runOnAll(servers, `${wait}; sync -f disk`)
  }
  return []
}

/** Another program takes all but `freeMib` of the disks. */
function filledDisks(
  machinesOf: (deployment: Deployment) => readonly Machine[],
  freeMib: number,
): Situation {
  const allocate = (mib: number) =>
    `fallocate --length $(($(df -B1 --output=avail disk | tail -1) - ${mib * MIB})) disk/other`
  const fill =
    freeMib > 0 ? allocate(freeMib) : `${allocate(1)}; ! dd if=/dev/zero bs=4k >> disk/other`
  const change = (script: string) => async (deployment: Deployment) => {
    await runOnAll(machinesOf(deployment), `mountpoint -q disk; ${script}`)
    await sleep(DISK_CHECK_MS)
  }
  return {
    seconds: 3,
    ...(freeMib === 0 && { prepare: awaitReserveFiles }),
    begin: change(fill),
    end: change('rm disk/other; sync -f disk'),
  }
}

/**
 * Freezes the file system, as a snapshot of a virtual machine does. A process of its own thaws the
 * disk, so that an interrupted test leaves nothing frozen.
 */
const STALL: Situation = {
  seconds: 10,
  isTimed: true,
  begin: ({ server }) =>
    server.run(`
      mountpoint -q disk
      fsfreeze --freeze disk
      setsid sh -c 'sleep 10; fsfreeze --unfreeze disk' > /dev/null 2>&1 &`),
  // This write returns once the disk has thawed.
  end: ({ server }) => server.run('touch disk/thawed'),
}

const majorityOf = ({ server, peers }: Deployment) => (peers.length > 0 ? peers : [server])

/** Stores items that take this share of the memory limit. @returns their keys. */
async function storeItems(server: Machine, prefix: string, share: number): Promise<string[]> {
  const length = Math.ceil((share * LIMIT_MIB * MIB) / ITEM_BYTES)
  const keys = Array.from({ length }, (_, index) => prefix + `${index}`.padStart(32, '0'))
  const value = 'x'.repeat(ITEM_BYTES)
  for (let start = 0; start < length; start += BATCH_ITEMS) {
    const batch = keys.slice(start, start + BATCH_ITEMS)
    const requests = batch.map((key) => `set ${key} 0 86400 ${ITEM_BYTES}\r\n${value}\r\n`)
    expect(await server.ask(requests.join(''))).toBe('STORED\r\n'.repeat(batch.length))
  }
  return keys
}

async function abandonSessions({ server }: Deployment): Promise<string[]> {
  await storeItems(server, APPLICATIONS.Django.prefix, 1.1)
  const keys = await storeItems(server, 'page:', 1 / 3)
  const replies = await server.ask(keys.map((key) => `mg ${key}\r\n`).join(''))
  const hitRate = (replies.match(/^HD/gm)?.length ?? 0) / keys.length
  if (hitRate > 0.95) return []
  return [`${hitRate < 0.5 ? 'Most' : 'Some'} cached pages must be rendered again.`]
}

export const SITUATIONS: Readonly<Record<string, Situation>> = {
  'The network is cut for 3 s': {
    seconds: 3,
    isTimed: true,
    begin: ({ web }) => web.unplug(),
    end: ({ web }) => web.plug(),
  },
  'No majority: the only server is down, or the other two': {
    seconds: 9,
    begin: (deployment) =>
      Promise.all(majorityOf(deployment).map((machine) => machine.stop('SIGKILL'))),
    end: async (deployment) => {
      for (const machine of majorityOf(deployment)) machine.start()
    },
  },
  'Every disk has only 48 MiB free, and the store is small': filledDisks(
    ({ servers }) => servers,
    48,
  ),
  'Another program fills every disk': filledDisks(({ servers }) => servers, 0),
  'Another program fills one disk of three': {
    ...filledDisks(({ server }) => [server], 0),
    needsCluster: true,
  },
  'The disk becomes read-only, until a reboot': {
    seconds: 9,
    begin: ({ server }) => server.run('mount -o remount,abort disk'),
    end: ({ server }) => server.reboot(),
  },
  'After a stop, raftcached cannot start until its disk is writable': {
    seconds: 9,
    begin: async ({ server }) => {
      await server.stop('SIGTERM')
      await server.run('mount -o remount,ro disk')
      server.start()
      await server.run("timeout 10 sh -c 'until nc -z 127.0.0.1 11211; do sleep 0.05; done'")
    },
    end: ({ server }) => server.run('mount -o remount,rw disk'),
  },
  'The disk stalls for 10 s': STALL,
  "A follower's disk stalls for 10 s": { ...STALL, atFollower: true, needsCluster: true },
  'Abandoned sessions fill the memory, and the cache needs a third of it': {
    seconds: 2,
    prepare: abandonSessions,
  },
}
