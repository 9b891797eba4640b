/** Planted bugs test the simulator's checks. To guard a fix, write an ordinary test instead. */
import { ADDRESS_BUGS } from './areas/addresses.ts'
import { CLIENT_BUGS } from './areas/clients.ts'
import { COMMAND_BUGS } from './areas/commands.ts'
import { COPY_BUGS } from './areas/copies.ts'
import { EVICTION_BUGS } from './areas/eviction.ts'
import { FILL_BUGS } from './areas/fills.ts'
import { FORMATION_BUGS } from './areas/formation.ts'
import { INVALIDATION_BUGS } from './areas/invalidations.ts'
import { LEASE_BUGS } from './areas/leases.ts'
import { MEMBER_BUGS } from './areas/members.ts'
import { OUTAGE_BUGS } from './areas/outages.ts'
import { PROCEDURE_BUGS } from './areas/procedures.ts'
import { RAFT_BUGS } from './areas/raft.ts'
import { RELAY_BUGS } from './areas/relays.ts'
import { SHARD_BUGS } from './areas/shards.ts'
import { STORAGE_BUGS } from './areas/storage.ts'
import { VOLATILE_BUGS } from './areas/volatile.ts'
import { WRITE_BUGS } from './areas/writes.ts'
import type { PlantedBug } from './plant.ts'

export const PLANTED_BUGS: readonly PlantedBug[] = [
  ADDRESS_BUGS,
  CLIENT_BUGS,
  COMMAND_BUGS,
  COPY_BUGS,
  EVICTION_BUGS,
  FILL_BUGS,
  FORMATION_BUGS,
  INVALIDATION_BUGS,
  LEASE_BUGS,
  MEMBER_BUGS,
  OUTAGE_BUGS,
  PROCEDURE_BUGS,
  RAFT_BUGS,
  RELAY_BUGS,
  SHARD_BUGS,
  STORAGE_BUGS,
  VOLATILE_BUGS,
  WRITE_BUGS,
].flatMap((bugs) => Object.entries(bugs).map(([name, bug]) => ({ name, ...bug })))
