/** Chooses, by a planted bug's name, the cheapest plans in which the bug can show. */
import { inPreset, type PlanFilter, PRESETS } from '../plans/presets.ts'
import type { PlantedBug } from './bugs.ts'

const SHARDED: PlanFilter = ({ topology }) => topology.shards > 1
/** Shards, slow hardware and the shipped timing multiply the events of a seed. */
const CHEAP: PlanFilter = (plan) =>
  plan.preset === 'general' &&
  !SHARDED(plan) &&
  plan.timing === 'slowed' &&
  !has('slow hardware')(plan) &&
  !has('small disks')(plan)

/** The first row that matches a name counts. */
const FITTING_PLANS: readonly (readonly [name: RegExp, ...needs: PlanFilter[]])[] = [
  [/^follower-older-/, inPreset('followers'), has('older version')],
  [/^(follower-|unchanged-|run-overtakes|sets-before-apply)/, inPreset('followers')],
  [/^fill-(overwrites|read-|passed-by-follower)/, inPreset('followers')],
  [/^(noreply|closed)-/, inPreset('volatile')],
  [/^fill-/, CHEAP, has('cache mode')],
  [/^cache-flush-/, inPreset('general'), SHARDED, has('cache mode')],
  [/^move-evict-/, inPreset('moving'), has('eviction')],
  [/^move-/, inPreset('moving')],
  [/^shard-/, SHARDED, ({ preset }) => preset === 'moving' || preset === 'general'],
  [/^reads-/, CHEAP, has('readers')],
  [/^watch-/, CHEAP, has('watchers')],
  [/^(lease|promise)-/, CHEAP, has('leases')],
  ...PRESETS.map(({ name }) => [new RegExp(`^${name}-`), inPreset(name)] as const),
]

export function plansToFind({ name }: PlantedBug): PlanFilter {
  const [, ...needs] = FITTING_PLANS.find(([pattern]) => pattern.test(name)) ?? [null, CHEAP]
  return (plan) => needs.every((isMet) => isMet(plan))
}

/** @param name A feature, a client or a fault. */
function has(name: string): PlanFilter {
  return ({ features, clients, faults }) =>
    [...features, ...clients, ...faults.names].includes(name)
}
