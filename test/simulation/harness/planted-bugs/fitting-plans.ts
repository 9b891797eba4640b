/** Chooses, by a planted bug's name, the cheapest plans in which the bug can show. */
import { inPreset, type PlanFilter, PRESETS, PROCEDURE_SEEDS } from '../plans/presets.ts'
import type { PlantedBug } from './bugs.ts'

const SHARDED: PlanFilter = ({ topology }) => topology.shards > 1
/** Shards, slow hardware and the shipped timing multiply the events of a seed. */
const CHEAP: PlanFilter = (plan) =>
  plan.preset === 'general' &&
  !SHARDED(plan) &&
  plan.timing === 'slowed' &&
  lacks('slow hardware')(plan) &&
  lacks('small disks')(plan)
/** Each fault then strikes several times in a run. */
const FEW_FAULTS: PlanFilter = ({ faults }) => faults.names.length <= 25

/** The first row that matches a name counts. */
const FITTING_PLANS: readonly (readonly [name: RegExp, ...needs: PlanFilter[]])[] = [
  [/^follower-older-/, inPreset('followers'), has('older version')],
  [/^(follower-fill-(read|sent)-|fill-read-resent)/, inPreset('followers'), has('late batches')],
  [/^follower-fill-behind-/, inPreset('followers'), has('refused batches'), lacks('older version')],
  [
    /^(follower-|unchanged-|run-overtakes|sets-before-apply)/,
    inPreset('followers'),
    lacks('older version'),
  ],
  [/^fill-(overwrites|read-|passed-by-follower)/, inPreset('followers')],
  [/^(noreply|closed|stranded)-/, inPreset('volatile')],
  [/^fill-/, CHEAP, has('cache mode')],
  [/^cache-flush-/, inPreset('general'), SHARDED, has('cache mode')],
  [/^move-evict-/, inPreset('moving'), has('eviction')],
  [/^move-watch-/, inPreset('moving'), has('watchers')],
  [/^move-recovered-/, inPreset('moving'), has('recovery')],
  [
    /^(move-(late|asks|taken)-|shard-unconfirmed)/,
    inPreset('moving'),
    ({ faults }) => (faults.ratios.import ?? 0) > 0.1,
  ],
  [/^(move|shard)-/, inPreset('moving')],
  [/^reads-/, CHEAP, has('readers'), lacks('leases')],
  [
    /^(failed-get-|quiet-failure|neighbours-)/,
    CHEAP,
    (plan) => 'binaryRatio' in plan && plan.binaryRatio === 1,
  ],
  [/^gap-accepted/, CHEAP, has('readers'), lacks('cache mode')],
  [/^stale-read/, CHEAP, has('readers'), lacks('leases')],
  [/^(read-after-|streamed-)/, CHEAP, has('deep pipelines')],
  [/^(number-twice|run-twice|read-before-noop)/, inPreset('followers')],
  [/^(append-keeps-|unlogged-touch|incr-)/, CHEAP, (plan) => 'mix' in plan && plan.mix === 'all'],
  [/^silent-loading/, CHEAP, FEW_FAULTS, has('slow loading'), lacks('readers')],
  [/^log-time-by-/, CHEAP, FEW_FAULTS, has('set clocks'), lacks('readers')],
  [/^keep-(write|flush)-/, inPreset('keep'), has('volatile cache')],
  [/^(watch|lock)-/, CHEAP, has('watchers')],
  [/^(lease|promise)-/, CHEAP, has('leases')],
  [/^token-(demoted-|removed-|two-voters)/, inPreset('token'), has('leave')],
  [/^token-(mistake|majority)-/, has('mistaken recovery')],
  [/^token-cut-/, has('short cut')],
  [/^token-outage-/, has('long cut')],
  [/^token-late-/, has('late address')],
  [/^token-lease-/, has('new leases')],
  [/^token-hints-/, has('new leases'), ({ topology }) => topology.servers > 3],
  [/^token-exchange-/, has('exchanged addresses')],
  [/^token-renumbering-/, has('renumbering')],
  [/^token-dns-/, has('slow DNS')],
  [/^token-foreign-/, has('foreign address')],
  [/^token-clone-usurps/, has('clone'), ({ topology }) => topology.servers === 2],
  [/^token-clone-/, has('clone')],
  [
    /^token-sole-copy-/,
    has('moved disks'),
    lacks('join'),
    ({ topology }) => topology.servers === 2,
  ],
  [/^token-replaced-/, has('replaced sole voter')],
  [/^token-older-/, has('clone before an upgrade')],
  [/^token-old-epoch-/, has('clone after a recovery')],
  [/^token-stop-(never|below)-/, has('shutdown and return')],
  [/^token-stop-/, has('scaling in')],
  [/^token-(recovery|superseded)-/, has('recovery')],
  [/^token-outdated/, has('lost disk')],
  [/^token-unfit-/, (plan) => 'breakage' in plan && plan.breakage !== null],
  [/^token-restart-/, inPreset('token'), ({ topology }) => topology.servers === 2],
  [/^token-stopping-/, has('overlapping shutdowns')],
  [/^token-wait-/, has('shutdown and return'), ({ topology }) => topology.servers > 3],
  [/^token-lineage-/, has('clone with lost writes'), ({ topology }) => topology.servers > 2],
  [/^token-dead-/, has('shutdown after deaths')],
  [/^token-named-/, has('clone with an outdated token')],
  [/^token-copies-/, has('moved majority')],
  [/^token-vacant-/, has('vacant address')],
  [/^token-moved-/, has('moved disks')],
  [/^token-lost-writes-/, has('clone with lost writes')],
  [/^token-images-/, has('images of former members')],
  [/^token-image-/, has('image of one machine')],
  [/^token-use-/, inPreset('token'), has('returning users')],
  [/^keep-/, inPreset('keep'), ({ topology }) => topology.kind === 'standalone'],
  [/^proxy-(unchained|renumbered)/, inPreset('proxy'), has('lost quorum')],
  [/^evicted-voter/, CHEAP, has('removal'), lacks('readers'), lacks('cache mode')],
  [/^(sets-miscounted|memory-too-soon|room-over-entries)/, CHEAP, has('bulk writer')],
  ...PRESETS.map(({ name }) => [new RegExp(`^${name}-`), inPreset(name)] as const),
]

export function firstSeedToFind({ name }: PlantedBug): number {
  return name.startsWith('procedures-') ? PROCEDURE_SEEDS : 1
}

export function plansToFind({ name }: PlantedBug): PlanFilter {
  const [, ...needs] = FITTING_PLANS.find(([pattern]) => pattern.test(name)) ?? [
    null,
    CHEAP,
    lacks('cache mode'),
    lacks('readers'),
  ]
  return (plan) => needs.every((isMet) => isMet(plan))
}

/** @param name A feature, a client, an action or a fault. */
function has(name: string): PlanFilter {
  return ({ features, clients, actions, faults }) =>
    [...features, ...clients, ...actions, ...faults.names].includes(name)
}

function lacks(name: string): PlanFilter {
  return (plan) => !has(name)(plan)
}
