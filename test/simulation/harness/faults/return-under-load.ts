/** Restarts a follower while a client writes at full speed. */
import { Load } from '../clients/load.ts'
import type { Fault } from './context.ts'

/** Few keys, because each digest of a replica reads all of them. */
const KEYS = 10

export const returnUnderLoad: Fault = ({ world, network, servers }) => {
  if (!world.chance(0.3)) return false // costs as much as several seconds of a normal run
  const followers = servers.filter(({ replica }) => replica?.raft.role === 'follower')
  if (followers.length === 0) return false
  const load = new Load(world, network, 'load', servers, KEYS)
  world.after(world.between(1_000, 3_000), () => {
    load.isStopped = true
  })
  world.pick(followers).kill(world.between(200, 1_500))
  return true
}
