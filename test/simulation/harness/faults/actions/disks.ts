/** Disks that fail, fill up or slow down, but keep their data. */
import {
  defaultReserveBytes,
  largestReserveBytes,
  reserveFileBytes,
} from '../../../../../src/server/limits/capacity-rules.ts'
import type { Host } from '../../environment/host.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { lastingMs, type Strike } from './targets.ts'

const RESERVE_PATH = 'data/reserve'

export const failSync: Strike = (_, { host }) => host.disk.fail('datasync')

export const failWrite: Strike = (_, { host }) => host.disk.fail('write', 1, 'EIO')

/** The disk is read-only or broken for a while. */
export const failAll: Strike = (context, { host }) => {
  host.disk.failsWith = context.world.pick(['EROFS', 'EIO'] as const)
  context.endAfter(lastingMs(context), () => {
    host.disk.failsWith = null
  })
}

/** Either every write fails, or writes succeed up to a quota. */
export const fill: Strike = (context, { host }) => {
  const { world } = context
  if (world.chance(0.5)) host.disk.isFull = true
  else host.disk.quotaBytes = host.disk.usedBytes + world.integer(0, 10_000)
  context.endAfter(lastingMs(context), () => {
    host.disk.isFull = false
    host.disk.quotaBytes = Number.POSITIVE_INFINITY
  })
}

/** Another program takes all free space, or all inodes, of one disk or of all. */
export const takeSpace: FaultAction = (context) => {
  const { world, servers } = context
  const what = world.chance(0.8) ? 'isTakenByOthers' : 'hasNoInodes'
  for (const { host } of world.chance(0.4) ? servers : [world.pick(servers)]) {
    host.disk[what] = true
    context.endAfter(lastingMs(context), () => {
      host.disk[what] = false
    })
  }
  return true
}

/** Fills disks with other data, until part of the servers' reserve is used. */
export const useReserve: FaultAction = (context) => {
  const { world, servers, setup } = context
  const reserveBytes = setup.settings.limits?.diskReserveBytes ?? defaultReserveBytes(0, Infinity)
  const victims = world.chance(0.3) ? servers : world.shuffle(servers).slice(0, world.integer(1, 2))
  for (const server of victims) {
    const { host } = server
    // The default reserve file is as large as this reserve, and may run out of space while it is written.
    if (setup.settings.limits?.diskReserveBytes === null && !hasReserveFile(host))
      server.lacksReserveFile = true
    host.disk.roomBytes = Math.floor(world.between(0.3, 0.95) * reserveBytes)
    context.endAfter(lastingMs(context), () => {
      host.disk.roomBytes = Number.MAX_SAFE_INTEGER
      server.lacksReserveFile = false
    })
  }
  return true
}

export function hasReserveFile({ disk }: Host): boolean {
  const wholeBytes = reserveFileBytes(largestReserveBytes(disk.diskBytes))
  return disk.files().includes(RESERVE_PATH) && disk.bytes(RESERVE_PATH).length === wholeBytes
}

export const slowDown: Strike = (context, { host }) => {
  const { world } = context
  const slowestMs = world.between(50, world.chance(0.7) ? 600 : 3_000)
  host.syncDelayMs = [world.between(5, 50), slowestMs]
  context.endAfter(lastingMs(context), () => {
    host.syncDelayMs = host.usualSyncDelayMs
  })
}

/** No write and no sync completes. */
export const stall: Strike = (context, { host }) => {
  context.endAfter(lastingMs(context), host.stallDisk())
}

export function slowAllDisks(
  { servers, endAfter }: FaultContext,
  syncMs: readonly [number, number],
  lastsMs: number,
): void {
  for (const { host } of servers) {
    host.syncDelayMs = syncMs
    endAfter(lastsMs, () => {
      if (host.syncDelayMs === syncMs) host.syncDelayMs = host.usualSyncDelayMs
    })
  }
}
