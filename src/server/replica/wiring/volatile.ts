/** Builds the volatile cache of a running standalone server, and attaches it to the parts that consult it. */
import { VolatileCache } from '../../cache/volatile/volatile-cache.ts'
import type { WritePath } from '../../write/write-path.ts'
import type { Admin } from '../admin.ts'
import type { Stages } from './loop.ts'

export function wireVolatileCache(stages: Stages, writePath: WritePath, admin: Admin): void {
  const { options, callbacks, core, group, storage, writes } = stages
  const { proposer } = writes
  const cache = new VolatileCache({
    io: options.io,
    logger: options.logger,
    raft: core.raft,
    state: core.state,
    unapplied: core.unapplied,
    clocks: core.clocks,
    conditions: group.conditions,
    files: storage.files,
    detached: storage.detached,
    metrics: core.metrics,
    reclaimer: proposer.reclaimer,
    lastResort: proposer.lastResort,
    diskAdmission: writes.diskAdmission,
    limits: proposer,
    tick: core.tick,
    wake: callbacks.wake,
    write: (command, waiter) => writePath.log(command, waiter),
    propose: callbacks.propose,
  })
  core.attached.volatileCache = cache
  core.state.volatileItems = cache.machine.items
  writePath.volatileCache = cache
  admin.listChange = cache.listChange
}
