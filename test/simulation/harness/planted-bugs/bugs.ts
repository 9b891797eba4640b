/**
 * Planted bugs, which prove that the simulator finds what it should. Each patches a copy
 * of the compiled sources. Its search text must occur exactly once in its file, or planting fails.
 */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A test file, relative to test/, and the title of a test in it. */
export type Scenario = readonly [file: string, title: string]

export interface PlantedBug {
  readonly name: string
  /** Describes the bug in the results table. */
  readonly what: string
  /** File paths are relative to dist-test/src. */
  readonly edits: readonly (readonly [file: string, find: string, replace: string])[]
  /** A scripted test that fails with the bug. Only bugs that few seeds expose have a scenario. */
  readonly scenario?: Scenario
}

function raftScript(name: string): Scenario {
  return ['unit/server/raft/raft.test.ts', `raft/${name}.txt`]
}

function halfOpen(title: string): Scenario {
  return ['simulation/half-open-network.test.ts', title]
}

function waiting(title: string): Scenario {
  return ['simulation/waiting.test.ts', title]
}

function halfWorking(title: string): Scenario {
  return ['simulation/half-working-disks.test.ts', title]
}

function procedureRule(title: string): Scenario {
  return ['simulation/procedures/rules.test.ts', title]
}

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'procedures-no-guard',
    what: 'nothing reopens the port after a join is killed in its last pass',
    edits: [
      [
        'procedures/temporaries.js',
        'await host.startGuard(GUARD, PRIVATE_VARIABLES, SERVICE);',
        '',
      ],
    ],
    scenario: procedureRule('the guard reopens the port of a killed join'),
  },
  {
    name: 'procedures-stale-copy',
    what: 'a takeover keeps its earlier copy after a reboot has restarted memcached',
    edits: [['procedures/takeover.js', 'await discardData(host, run.operator.say);', '']],
    scenario: procedureRule('a takeover discards its copy after a reboot'),
  },
  {
    name: 'procedures-restart-not-followed',
    what: 'a join cannot resume its copy from a memcached that has restarted',
    edits: [['procedures/transfer.js', 'followsRestart: true', 'followsRestart: false']],
    scenario: procedureRule('a join follows a memcached that has restarted'),
  },
  {
    name: 'procedures-hold-dropped',
    what: 'a rerun forgets that the switch has stopped memcached',
    edits: [['procedures/temporaries.js', 'const staysHeld = ', 'const staysHeld = false && ']],
    scenario: procedureRule('a takeover that is killed with the port closed keeps its copy'),
  },
  {
    name: 'procedures-join-not-rolled-back',
    what: 'a failed join does not restore the old server',
    edits: [
      [
        'procedures/rollback.js',
        'function isIrreversible(state) {',
        "function isIrreversible(state) { if (state.journal?.procedure === 'join') return true;",
      ],
    ],
    scenario: procedureRule('a join whose member cannot start restores memcached'),
  },
  {
    name: 'procedures-key-not-renewed',
    what: 'a join discards the current token after a missed key rotation',
    edits: [['procedures/key-renewal.js', 'return !canTalk && ', 'return false && ']],
    scenario: procedureRule('a join renews an outdated key'),
  },
  {
    name: 'token-demoted-deadlock',
    what: 'a demoted voter does not campaign, although it may have the only copy of its demotion',
    edits: [['server/raft/raft.js', '#isLosingVote(id) {', '#isLosingVote(id) { return false;']],
  },
  {
    name: 'token-stop-keeps-vote',
    what: 'a stopping voter gives its vote only to a standby',
    edits: [
      ['server/members/membership.js', 'this.#scalingIn(learners)', 'this.#stopping(learners)'],
    ],
  },
  {
    name: 'token-stop-exits-early',
    what: 'a stopping voter exits before its demotion is committed',
    edits: [['server/members/vote-transfer.js', 'members.transferVotes()', 'true']],
  },
  {
    name: 'token-stop-below-three',
    what: 'stopping voters are demoted until two voters are left',
    edits: [['server/members/membership.js', 'this.#voters.length === FLOOR_MAX', 'false']],
  },
  {
    name: 'token-stop-regains-vote',
    what: 'a server that exits slowly is promoted again',
    edits: [['server/members/members.js', 'if (!rules.hasToken)', 'if (true)']],
  },
  {
    name: 'token-stop-unrecorded',
    what: 'a restarted leader takes a machine that has shut down for lost',
    edits: [['server/members/members.js', 'stopped.amend(byRules)', 'byRules']],
  },
  {
    name: 'token-stop-never-ends',
    what: 'a restarted server still counts as stopping, and gets no vote',
    edits: [['server/members/stopped-members.js', 'lifeOf(id) ?? announced', 'announced']],
  },
  {
    name: 'token-two-voters',
    what: 'a removal leaves a token cluster with two voters',
    edits: [['server/members/membership.js', 'if (members.length > 2)', 'if (true)']],
  },
  {
    name: 'token-unfit-voter-counts',
    what: 'a voter that cannot store writes counts toward the machines that may fail',
    edits: [['admin/tolerance.js', 'spareVoters(voters.length, unfit.length)', 'spare']],
  },
  {
    name: 'token-recovery-ignored',
    what: 'old members go on serving after a recovery',
    edits: [
      [
        'server/discovery/token/split-rules.js',
        'return judgeOldMember(own, other)',
        "return 'continue'",
      ],
    ],
  },
  {
    name: 'token-superseded-returns',
    what: 'a superseded server forgets that at its next start',
    edits: [
      ['server/discovery/token/directory.js', 'if (!(await superseded.exists()))', 'if (true)'],
    ],
  },
  {
    name: 'token-mistake-prevails',
    what: 'a mistaken recovery stops the majority',
    edits: [['server/discovery/token/split-rules.js', 'if (standing.hadMajority)', 'if (false)']],
  },
  {
    name: 'token-majority-forgotten',
    what: 'a restart makes the majority yield to a mistaken recovery',
    edits: [
      ['server/discovery/token/split-guard.js', '(await files.majority.read())?.periods', '[]'],
    ],
  },
  {
    name: 'token-image-leads',
    what: 'the image of a sole voter goes on as a second cluster',
    edits: [
      [
        'server/discovery/token/split-rules.js',
        'if (missedMs === null)',
        'if (missedMs === null || own.soleLineage)',
      ],
    ],
  },
  {
    name: 'token-images-outvote',
    what: 'the images of machines that have left go on as a second cluster',
    edits: [
      ['server/discovery/token/split-rules.js', 'return other.leads || hasLeft', 'return false'],
    ],
  },
  {
    name: 'token-clone-waits',
    what: 'a clone never becomes a new member',
    edits: [['server/discovery/token/clone-rules.js', 'if (holder)', 'if (false)']],
  },
  {
    name: 'token-clone-usurps',
    what: 'a clone takes the ID of an original that is away',
    edits: [['server/discovery/token/clone-rules.js', 'mayBeNeeded(copy, peers) ?', 'true ?']],
  },
  {
    name: 'token-moved-waits',
    what: 'a moved directory never gets back the vote that the cluster needs',
    edits: [['server/discovery/token/clone-rules.js', 'mayBeNeeded(copy, peers) ?', 'false ?']],
  },
  {
    name: 'token-moved-deleted',
    what: 'a moved directory is deleted although no leader has a quorum without it',
    edits: [
      [
        'server/discovery/token/clone-rules.js',
        "answers.filter(({ state }) => state === 'leading')",
        'answers',
      ],
    ],
  },
  {
    name: 'token-lost-writes-deleted',
    what: 'a copy deletes writes that the leader lacks',
    edits: [
      ['server/discovery/token/clone-rules.js', 'return !hasForked(leader, copy) && ', 'return '],
    ],
  },
  {
    name: 'token-lineage-ignored',
    what: 'a copy deletes writes that were lost in a rollback, which only the lineage still shows',
    edits: [['server/discovery/token/clone-rules.js', ' && !lacksChange(leader, copy)', '']],
  },
  {
    name: 'token-clone-draws-traffic',
    what: "a clone's seek changes the address of its original",
    edits: [
      [
        'server/discovery/token/clone-checks.js',
        'this.#answer(message.copy, from);',
        'this.#answer(message.copy, from); this.#options.onAsked(message.copy.id, from);',
      ],
      [
        'server/member.js',
        'new CloneChecks({',
        'new CloneChecks({ onAsked: (from, at) => this.#addressBook.heardAt({ from, sip: at.host, sport: at.port }),',
      ],
    ],
  },
  {
    name: 'token-late-link-local',
    what: 'a member takes a link-local address while it waits for DHCP',
    edits: [['server/discovery/token/address-rules.js', '!LINK_LOCAL.test(ip) && ', '']],
  },
  {
    name: 'token-temporary-listed',
    what: 'a temporary IPv6 address counts among the addresses that a member may choose',
    edits: [['io/own-addresses.js', ' && !temporary.has(ip)', '']],
    scenario: ['unit/io/own-addresses.test.ts', 'temporary addresses are not listed'],
  },
  {
    name: 'token-temporary-routed',
    what: 'a member takes the temporary IPv6 address that is the source of its route',
    edits: [['io/own-addresses.js', 'lasting === undefined ? source : lasting', 'source']],
    scenario: [
      'unit/io/own-addresses.test.ts',
      'a lasting address of the same network replaces a temporary source',
    ],
  },
  {
    name: 'token-wait-unanswered',
    what: 'a stopping voter goes on waiting although no leader answers',
    edits: [['server/members/vote-transfer.js', 'unanswered: 5', 'unanswered: Infinity']],
  },
  {
    name: 'token-wait-unbounded',
    what: 'a stopping voter waits for as long as a leader answers',
    edits: [['server/members/vote-transfer.js', 'total: 12', 'total: Infinity']],
  },
  {
    name: 'token-sole-copy-claims',
    what: 'the copy of a sole voter takes its ID without the operator',
    edits: [['server/discovery/token/clone-rules.js', 'voters.length <= 2', 'false']],
  },
  {
    name: 'token-replaced-leads',
    what: 'a sole voter leads although its learner follows a confirmed copy',
    edits: [['server/discovery/token/clone-checks.js', 'answer.settledMs > settledMs', 'false']],
  },
  {
    name: 'token-older-leader-ignored',
    what: 'a clone takes the ID of its original under a leader of an older version',
    edits: [
      [
        'server/discovery/token/clone-checks.js',
        '!this.#isRecent(this.#older.leaderlessMs)',
        'true',
      ],
    ],
  },
  {
    name: 'token-old-epoch-deleted',
    what: 'a clone from before a recovery deletes its data',
    edits: [
      [
        'server/discovery/token/clone-rules.js',
        'function holdsAll(leader, copy) {',
        'function holdsAll(leader, copy) { if (leader.cluster !== copy.cluster) return true;',
      ],
    ],
  },
  {
    name: 'token-old-epoch-waits',
    what: 'a clone from before a recovery waits for ever',
    edits: [
      [
        'server/discovery/token/clone-rules.js',
        'isSuccessor(leader.cluster, copy.cluster)',
        'false',
      ],
    ],
  },
  {
    name: 'token-stopping-leads',
    what: 'leadership goes to a server that is stopping',
    edits: [['server/replica/wiring/group.js', 'hasToken && stopped.has(id)', 'false']],
  },
  {
    name: 'token-dead-keep-votes',
    what: 'dead voters keep their votes while the quorum depends on a stopping voter',
    edits: [['server/members/membership.js', 'return silent ?', 'return false ?']],
  },
  {
    name: 'token-named-members-ignored',
    what: 'a clone with a new ID asks only the members in its outdated token',
    edits: [
      [
        'server/discovery/token/clone-checks.js',
        'verdict.leader.members',
        'this.#options.token.members',
      ],
    ],
  },
  {
    name: 'token-copies-apart',
    what: 'copies at new addresses never find each other',
    edits: [['server/discovery/token/clone-checks.js', ', ...answer.askers', '']],
  },
  {
    name: 'token-vacant-kept',
    what: 'a new machine insists on the given address of a machine that is gone',
    edits: [
      ['server/discovery/token/await-admission.js', 'choice.advertised === choice.bound', 'true'],
    ],
  },
  {
    name: 'token-removed-returns',
    what: 'a restart revives a removed member',
    edits: [
      ['server/discovery/token/directory.js', '.includes(REMOVED_MARKER)', '.includes(null)'],
    ],
  },
  {
    name: 'token-use-not-sent',
    what: 'a member that has missed reads never learns which sessions are in use',
    edits: [['server/replica/inbox.js', 'useExchange.answer(message)', 'undefined']],
  },
  {
    name: 'token-outdated',
    what: 'a machine with a lost disk asks only the members in its token',
    edits: [['server/discovery/token/join-checks.js', 'seekers = [leader]', 'seekers = []']],
  },
  {
    name: 'token-late-goes-public',
    what: 'a member replaces a late private address with a public address',
    edits: [['server/discovery/token/address-rules.js', '!isPublic(ip) ||', 'true ||']],
  },
  {
    name: 'token-late-wildcard',
    what: 'a member that lacks its given private address listens on all interfaces',
    edits: [['server/discovery/token/address-rules.js', '|| !isSafe', '']],
  },
  {
    name: 'token-lease-ignored',
    what: 'a running member keeps an address that its machine has lost',
    edits: [
      ['server/discovery/token/address-watch.js', 'await this.#isWorking()', 'this.#binding'],
    ],
  },
  {
    name: 'token-lease-taken-for-nat',
    what: 'a member forgets that its given address was direct',
    edits: [['server/discovery/token/address-watch.js', 'if (ownAddress.isDirect)', 'if (false)']],
  },
  {
    name: 'token-hints-ignored',
    what: 'members that have moved do not learn of each other through a third member',
    edits: [['server/discovery/token/token-link.js', '...hints, ', '']],
  },
  {
    name: 'token-exchange-unannounced',
    what: 'a member announces itself only at the addresses in its log',
    edits: [['server/discovery/token/token-link.js', 'this.#meet(seek, from);', '']],
  },
  {
    name: 'token-renumbering-unread',
    what: 'a running member ignores a new token',
    edits: [['server/discovery/token/token-link.js', 'this.#invited = members;', '']],
  },
  {
    name: 'token-outage-applies-refused',
    what: 'a write that fails at once as not stored is queued all the same',
    edits: [
      [
        'server/write/forwarder.js',
        'return this.#refuseInOutage(waiter);',
        '{ this.#outbox.add({ ...this.#keep(command, { ...waiter, done() {} }) }); return this.#refuseInOutage(waiter); }',
      ],
    ],
  },
  {
    name: 'token-outage-per-request',
    what: 'the timeout counts from each request',
    edits: [['server/requests/outage-rule.js', 'timeoutMs - (nowMs - sinceMs)', 'timeoutMs']],
  },
  {
    name: 'token-outage-noticed-late',
    what: 'an outage begins only when the server gives up its leader',
    edits: [['server/requests/outage-watch.js', '? contactMs : nowMs', '? nowMs : nowMs']],
  },
  {
    name: 'token-outage-outlives-leader',
    what: 'calls still fail for a second after a leader is known',
    edits: [
      [
        'server/requests/outage-watch.js',
        'const hasLeader = raft.leaderId !== null;',
        "if (raft.leaderId === null && this.#leftMs('read') === 0) this.untilMs = nowMs + 1000; const hasLeader = raft.leaderId !== null && !(nowMs < this.untilMs);",
      ],
    ],
  },
  {
    name: 'token-outage-pipeline-waits',
    what: 'a request behind a failed request waits for its own timeout',
    edits: [['server/memcached/deadlines.js', ' || this.#store.failsAtOnce', '']],
  },
  {
    name: 'token-cut-fails-early',
    what: 'calls fail after half of the timeout',
    edits: [
      [
        'server/requests/outage-rule.js',
        'timeoutMs - (nowMs - sinceMs)',
        'timeoutMs / 2 - (nowMs - sinceMs)',
      ],
    ],
  },
  {
    name: 'token-cut-loses-orphans',
    what: 'the writes that a cut leader has logged fail',
    edits: [['server/write/orphans.js', 'if (!isLost)', 'if (true)']],
  },
  {
    name: 'token-cut-repeats-orphans',
    what: 'a deposed leader resends the writes that its new snapshot contains',
    scenario: [
      'simulation/token/deposed-leader.test.ts',
      'a write that the snapshot contains is not sent again',
    ],
    edits: [['server/write/proposals.js', 'history.lastTermFromIndex - 1', '0']],
  },
  {
    name: 'token-cut-overtakes-orphans',
    what: 'later writes overtake those that a cut leader has logged',
    edits: [['server/write/forwarder.js', 'this.hasOrphans && this.#knowsLeader', 'false']],
  },
  {
    name: 'token-dns-awaited',
    what: 'a start waits for the lookup of its own name',
    edits: [
      [
        'server/discovery/token/own-address.js',
        'const ips = (await findIps(network.io, host))',
        'const ips = (await findIps(network.io, host, 30000))',
      ],
    ],
  },
  {
    name: 'token-foreign-kept',
    what: 'a member advertises a given address at which another member answers',
    edits: [
      ['server/discovery/token/own-address.js', 'choice.advertised !== choice.bound', 'false'],
    ],
  },
  {
    name: 'token-foreign-nat-dropped',
    what: 'a member behind NAT advertises its inner address',
    edits: [['server/discovery/token/address-rules.js', 'preferred.mayBeForwarded ||', '']],
  },
  {
    name: 'token-restart-waits',
    what: 'a sole voter with a learner waits for an election timeout',
    edits: [
      [
        'server/lifecycle/member-state.js',
        'voterCount(config) === 1',
        'config.members.length === 1',
      ],
    ],
  },
  {
    name: 'rollback-terms-only',
    what: 'servers compare only the terms of their histories',
    edits: [['server/peers/history-checks.js', 'if (history.differsFrom(report))', 'if (false)']],
  },
  {
    name: 'rollback-history-unsaved',
    what: 'a snapshot omits the checksums of its history',
    edits: [['server/snapshots/keystore-files.js', 'machine.history.isEmpty ?', 'true ?']],
  },
  {
    name: 'keep-lock-evicted',
    what: 'a lock is evicted like any kept item',
    edits: [
      [
        'server/keystore/item-store.js',
        'return (this.#arena.marks(location) & PINNED) !== 0;',
        'return false;',
      ],
    ],
  },
  {
    name: 'keep-evicted-with-room',
    what: 'a kept item is evicted although evictable items could make room',
    edits: [
      [
        'server/cache/eviction/last-resort.js',
        'return keptBytes > this.#limitBytes() - this.cacheFloorBytes;',
        'return true;',
      ],
      ['server/cache/eviction/last-resort.js', 'Math.min(lackingBytes, spareBytes)', '0'],
    ],
  },
  {
    name: 'keep-write-overwritten',
    what: 'an item that becomes kept overwrites a write that arrived while it was in transit',
    edits: [
      [
        'server/cache/volatile/volatile-cache.js',
        'if (!logged.find(key) && !this.transit.machineFor(key))',
        'if (!logged.find(key)) return this.transit.machineFor(key) ?? this.machine; if (false)',
      ],
      [
        'server/cache/volatile/volatile-cache.js',
        'if (this.listChange.claims(key))',
        'if (this.transit.machineFor(key)) return true;\nif (this.listChange.claims(key))',
      ],
    ],
  },
  {
    name: 'keep-write-unlogged',
    what: 'a key that is about to become kept is written to the volatile cache',
    edits: [
      ['server/cache/volatile/volatile-cache.js', 'if (this.listChange.claims(key))', 'if (false)'],
    ],
  },
  {
    name: 'keep-flush-spares-logged',
    what: 'a flush spares the items that have become evictable on disk',
    edits: [
      ['server/cache/volatile/volatile-cache.js', 'isFlush && this.#hasLoggedItems', 'false'],
    ],
  },
  {
    name: 'keep-share-forgotten',
    what: 'a restart forgets the share of memory that evictable sessions had',
    scenario: [
      'simulation/keep/when-full.test.ts',
      'after a restart, abandoned kept items go before recent sessions that are evictable',
    ],
    edits: [['server/write/proposer.js', 'this.lastResort.restoreRetained();', '']],
  },
  {
    name: 'keep-start-undoes-config',
    what: 'a start with unchanged options applies them again',
    edits: [
      [
        'protocol/cluster/start-options.js',
        'const record = stored.startOptions;',
        'return options;\nconst record = null;',
      ],
      [
        'protocol/cluster/start-options.js',
        'return unionOf(wanted, withoutPrefixes(',
        'return given ?? unionOf(given, withoutPrefixes(',
      ],
    ],
  },
  {
    name: 'watch-lost-delete',
    what: 'a watch misses a key that was deleted while it had no subscription',
    edits: [['client/watch/watch.js', 'for (const key of scan.unseen)', 'for (const key of [])']],
  },
  {
    name: 'watch-unconfirmed',
    what: 'a server serves watches without confirming that its data is current',
    edits: [['server/watch/watches.js', 'replica.barrier(reader);', 'reader.done(null);']],
  },
  {
    name: 'move-watch-wipe',
    what: 'a watch stays with the shard that its keys have left',
    edits: [['server/watch/watches.js', 'if (lost.length === 0)', 'if (true)']],
  },
  {
    name: 'proxy-renumbered',
    what: 'the proxy gives a write a new number although an earlier attempt may have been applied',
    edits: [['proxy/pipeline.js', 'if (!isInDoubt(operation))\n', 'if (true)\n']],
  },
  {
    name: 'proxy-unchained',
    what: "the proxy's pipelined writes do not name their predecessors",
    edits: [['proxy/pipeline.js', 'before?.number?.number', '0']],
  },
  {
    name: 'proxy-unfair',
    what: "the proxy keeps the charge of a client's large request, which in the end blocks others",
    edits: [['proxy/window.js', 'this.#largeBytes -= largeBytes;', '']],
  },
  {
    name: 'link-never-replaced',
    what: 'a stream that makes no progress is kept while datagrams arrive',
    scenario: halfOpen('forgotten streams are replaced within 5 s, with 1 shards'),
    edits: [['server/peers/link-checks.js', 'replaceStream(from);', '']],
  },
  {
    name: 'link-proven-by-hello',
    what: 'a new stream counts as working once its hello has arrived',
    scenario: halfOpen('a leader without clients gives way if its port is: large packets dropped'),
    edits: [['server/peers/link.js', 'PROOF_BYTES = 10 * 1024', 'PROOF_BYTES = 1']],
  },
  {
    name: 'link-leader-stays',
    what: 'a leader whose links have failed keeps its role',
    scenario: halfOpen('a leader without clients gives way if its port is: dropped'),
    edits: [
      ['server/members/leader-reach.js', 'if (rivals.length === 0 && !mustYield)', 'if (true)'],
    ],
  },
  {
    name: 'link-leader-returns',
    what: 'a server whose links have failed campaigns like any other',
    scenario: halfOpen('a server whose port is blocked leaves elections to the others'),
    edits: [['server/members/leader-reach.js', 'nowMs + DEFER_MS', '0']],
  },
  {
    name: 'names-resolved-late',
    what: 'a name is first looked up when it is needed',
    scenario: halfOpen('servers and the library fail over while DNS is down, at protocol 12'),
    edits: [['io/host-addresses.js', 'if (!name || name.isPending)', 'if (true)']],
  },
  {
    name: 'files-unwatched',
    what: 'a server goes on writing to files that were deleted',
    scenario: halfWorking('a member stops when its directory is gone (a copy: false)'),
    edits: [['server/replica/replica.js', 'storage.files.start();', '']],
  },
  {
    name: 'volatile-failed-disk-read',
    what: 'a server whose disk has failed serves cached values that it cannot invalidate',
    edits: [
      ['server/cache/stale-cache.js', 'if (this.#options.files.failure)', 'if (false)'],
      [
        'server/write/proposer.js',
        'this.#options.detached.refused(command);',
        'if (!this.#options.files.failure) this.#options.detached.refused(command);',
      ],
      ['server/maintenance/disk-failures.js', 'detached.abandoned(raft);', ''],
    ],
  },
  {
    name: 'volatile-failed-disk-unmarked',
    what: 'old cached values return with the restart after a failed disk',
    edits: [
      ['server/maintenance/disk-return.js', 'await markStale(io.disk, directory, true);', ''],
    ],
  },
  {
    name: 'files-only-exist',
    what: 'a copy of the data directory passes for the original',
    scenario: halfWorking('a member stops when its directory is gone (a copy: true)'),
    edits: [['server/log/file-watch.js', 'const isSame = !id ||', 'const isSame = true ||']],
  },
  {
    name: 'disk-stale-cache',
    what: 'a write that is refused on a full disk leaves the old value of an evictable key',
    scenario: halfWorking('no invalidation leaves the old value on full disks (3)'),
    edits: [
      ['server/write/disk-admission.js', 'if (this.isShort && !this.#hasCache)', 'if (true)'],
    ],
  },
  {
    name: 'disk-unmarked',
    what: 'invalidations that wait for disk space are forgotten in a crash',
    scenario: halfWorking('a page whose new value cannot be logged is not served, after: crash'),
    edits: [['server/cache/stale-cache.js', '!needsFile) || this.#marking', '!needsFile) || true']],
  },
  {
    name: 'disk-cache-unlimited',
    what: 'eviction ignores the size of the disk',
    scenario: halfWorking('a cache stays within a small disk, and sessions are stored (1)'),
    edits: [['server/members/disk-conditions.js', 'limitBytes > 0 ?', 'false ?']],
  },
  {
    name: 'disk-needs-new-segment',
    what: 'a start fails without space for a new segment',
    scenario: halfWorking('servers restart on full disks, and resume writes (1)'),
    edits: [
      [
        'server/log/log-store.js',
        'const mayReuse = endOffset',
        'const mayReuse = false && endOffset',
      ],
    ],
  },
  {
    name: 'fill-confirmed-in-order',
    what: 'the leader takes the last confirmed fill for the last logged fill',
    scenario: [
      'simulation/cache/cache-mode.test.ts',
      'a follower reads a fill that a renewed lease has confirmed ahead of an older fill',
    ],
    edits: [['server/cache/fills.js', 'Math.max(this.#lastIndex, id.index)', 'id.index']],
  },
  {
    name: 'fill-overwrites',
    what: 'an overwrite is acknowledged before it is durable',
    edits: [['server/write/fill-policy.js', ' && !facts.hasItem(key)', '']],
  },
  {
    name: 'fill-unconfirmed',
    what: 'a leader acknowledges a fill without confirming its term',
    edits: [
      ['server/replica/wiring/writes.js', 'new Fills({', 'new Fills({ timers: core.timers,'],
      [
        'server/cache/fills.js',
        "raft.readIndex(this.#lastId, 'from' in waiter ? waiter.from : undefined);",
        'const readId = this.#lastId; this.#options.timers.soon(() => this.confirmed(readId));',
      ],
    ],
  },
  {
    name: 'fill-resent',
    what: 'a client accepts a provisional reply to a write that it has sent twice',
    scenario: [
      'simulation/cache/cache-mode.test.ts',
      'that was sent twice cannot replace a newer value after a power loss',
    ],
    edits: [['client/cluster/retry.js', 'request.inDoubtCount === 1', 'true']],
  },
  {
    name: 'fill-passed-by-read',
    what: 'a read at the leader does not wait for a pending fill of its key',
    edits: [['server/cache/fills.js', 'this.#pending.add(hash, id.index);', ';']],
  },
  {
    name: 'fill-passed-by-follower',
    what: 'a follower gets a read index before the pending fills are committed',
    edits: [['server/read/read-policy.js', 'fillIndex > raft.log.commitIndex', 'false']],
  },
  {
    name: 'fill-read-after-write',
    what: 'a read finds a fill in its entry after a later command of that entry has replaced it',
    edits: [['server/cache/fills.js', 'position < this.#reachedCount', 'false']],
  },
  {
    name: 'fill-read-resent',
    what: 'a numbered fill is read before it is applied, so a copy can bring its value back',
    edits: [['server/read/read-policy.js', 'fills.mayBeResent(key)', 'false']],
  },
  {
    name: 'unchanged-unconfirmed',
    what: 'a deposed leader answers a write that changes nothing',
    edits: [
      ['server/write/unchanged-writes.js', 'reads.add({ ...reader,', 'reader.done(null); void ({'],
    ],
  },
  {
    name: 'unchanged-overtakes',
    what: 'a write is answered as unchanged although an unapplied entry writes its key',
    edits: [
      [
        'server/write/unchanged-writes.js',
        'if (isLeader && unapplied.hasAny([hash]))',
        'if (false)',
      ],
    ],
  },
  {
    name: 'unchanged-resent',
    what: 'a numbered delete is answered without a record, and a copy is applied later',
    edits: [['server/memcached/connection.js', 'return !isNumbered ||', 'return true ||']],
  },
  {
    name: 'read-passes-removal',
    what: 'a read at the leader passes a flush or an eviction that a follower has applied',
    edits: [
      [
        'server/replica/loop.js',
        'reads.indexKnown(id, index, pending);',
        "reads.indexKnown(id, raft.role === 'leader' ? this.#options.state.machine.appliedIndex : index, pending);",
      ],
    ],
    scenario: waiting(
      "does not pass a flush that a follower has applied and the leader's disk lacks",
    ),
  },
  {
    name: 'expired-served',
    what: 'an expired item is served while the log stalls',
    edits: [
      ['server/read/read-policy.js', 'this.#isOverdueIn(items, key) ? null : items', 'items'],
    ],
    scenario: waiting(
      'of an expired item waits for stalled disks, and other reads do not: at the leader',
    ),
  },
  {
    name: 'follower-ignores-pending',
    what: 'a follower ignores the pending fills that its read index names',
    edits: [['server/replica/wiring/reads.js', 'fills.learn(pending)', '{}']],
  },
  {
    name: 'follower-unchanged-in-flight',
    what: 'a follower answers a write as unchanged while it forwards a write of the same key',
    edits: [
      ['server/write/unchanged-writes.js', 'this.#options.forwarder.mayWrite(hash)', 'false'],
    ],
  },
  {
    name: 'follower-evaluates-once',
    what: 'a follower does not evaluate an unchanged write again after its read index',
    edits: [
      [
        'server/write/unchanged-writes.js',
        'this.#evaluate(command, null, false, waiter.client) === reply',
        'true',
      ],
    ],
  },
  {
    name: 'follower-unchanged-overtaken',
    what: 'a forwarded write overtakes an unchanged write of its connection',
    edits: [
      [
        'server/write/write-path.js',
        'unchangedWrites.logGuessesBefore(command);\n        unchangedWrites.logAll(waiter.client);',
        "if (this.#options.raft.role === 'leader') unchangedWrites.logAll(waiter.client);",
      ],
    ],
  },
  {
    name: 'follower-fill-behind-gap',
    what: 'a fill is acknowledged behind a batch that the log lacks',
    edits: [['server/write/forward-server.js', 'acceptsFills && isNext', 'acceptsFills']],
  },
  {
    name: 'follower-fill-not-voided',
    what: 'an acknowledged fill is resent with its value',
    edits: [
      [
        'server/write/outbox.js',
        '!write || write.isDone ?',
        '!write || (write.isDone && !write.isFilled) ?',
      ],
      [
        'server/write/forwarder.js',
        'write.command = NO_BYTES;',
        'if (!write.isFilled) write.command = NO_BYTES;',
      ],
    ],
  },
  {
    name: 'follower-fill-sent-twice',
    what: 'a follower accepts an early reply while another attempt may be applied',
    edits: [
      [
        'server/write/outbox.js',
        'this.#options.onFilled(write, outcome);',
        '; this.#options.onFilled(write, outcome);',
      ],
    ],
  },
  {
    name: 'follower-fill-read-from-log',
    what: 'a forwarded fill is read from its log entry',
    edits: [['server/cache/fills.js', "fill.once || 'from' in waiter", 'fill.once']],
  },
  {
    name: 'follower-older-reads',
    what: 'a read index names pending fills although a member is too old for that',
    edits: [['server/read/read-policy.js', 'isKnown && fills.isLeading', 'fills.isLeading']],
  },
  {
    name: 'follower-older-fills',
    what: 'a follower asks for early replies although a member is too old for that',
    edits: [
      ['server/write/forwarder.js', 'this.#options.groupProtocol() >= SINCE.followerFills', 'true'],
    ],
  },
  {
    name: 'noreply-not-awaited',
    what: "a server's read does not wait for a noreply write of its key",
    edits: [
      [
        'server/memcached/connection.js',
        'this.writes.isInFlight(slot.number) && isUnanswered(request)',
        'false',
      ],
    ],
  },
  {
    name: 'noreply-not-awaited-by-proxy',
    what: "a proxy's read does not wait for a noreply write of its key",
    edits: [['proxy/connection.js', 'if (isUnanswered(request))', 'if (false)']],
  },
  {
    name: 'noreply-undoes-write',
    what: 'a write to a volatile cache stops waiting for a deferred noreply write after 2 s',
    edits: [['server/memcached/connection.js', "delays('write',", "delays('read',"]],
  },
  {
    name: 'unchanged-logged-late',
    what: "after a leader change, a noreply delete is logged after another connection's later set",
    edits: [['server/write/unchanged-writes.js', 'waiter.isUnanswered === true', 'false']],
  },
  {
    name: 'follower-stop-drops-writes',
    what: 'a shutdown does not wait for the writes of a closed connection',
    edits: [['server/memcached/listener.js', 'this.#shared.closedWriters.size > 0', 'false']],
  },
  {
    name: 'closed-drops-writes',
    what: 'a connection that closes drops the writes that it has received',
    edits: [['server/memcached/client-socket.js', 'isOver || !isInputLeft', 'true']],
  },
  {
    name: 'volatile-deferred-overtaken',
    what: 'later logged writes of its connection overtake a deferred write',
    edits: [
      [
        'server/memcached/write-order.js',
        '!deferred || this.#isApplying',
        '!deferred || this.#isApplying || this.inFlightCount > deferred.size',
      ],
    ],
  },
  {
    name: 'volatile-deferred-key-logged',
    what: 'a logged write does not wait for a deferred write of its key',
    edits: [['server/cache/volatile/volatile-cache.js', 'this.#deferred.has(key)', 'false']],
  },
  {
    name: 'volatile-deferred-key-kept',
    what: 'a change of the lists does not wait for deferred writes',
    edits: [
      ['server/cache/volatile/volatile-cache.js', 'if (this.#deferred.isEmpty)', 'if (true)'],
    ],
  },
  {
    name: 'volatile-deferred-after',
    what: 'a kept write is logged as following a deferred write',
    edits: [
      [
        'server/cache/volatile/volatile-cache.js',
        'this.#deferred.predecessorOf(once, client) !== once.after',
        'false',
      ],
    ],
  },
  {
    name: 'volatile-entered-late',
    what: 'the evictable items on disk stay when a volatile cache starts',
    edits: [['server/standalone.js', 'if (!evictable?.bytes)', 'if (true)']],
  },
  {
    name: 'volatile-outlives-keep',
    what: 'a volatile item stays while its key is kept',
    edits: [['server/replica/admin.js', 'this.listChange?.prepare(', 'null?.prepare(']],
  },
  {
    name: 'volatile-lists-first',
    what: 'new lists are logged before the items that they keep',
    edits: [['server/replica/admin.js', 'if (unprepared)', 'if (false)']],
  },
  {
    name: 'stranded-left',
    what: 'the item of an add that has timed out stays',
    edits: [['server/cache/stranded-items.js', "!hasVerb(command, 'add')", 'true']],
  },
  {
    name: 'stranded-unreleased',
    what: 'a lock stays after its delete was refused in a stall',
    edits: [['server/cache/stranded-items.js', "!hasVerb(command, 'delete')", 'true']],
  },
  {
    name: 'stranded-read',
    what: 'a read returns the item of a timed-out add before its eviction',
    edits: [['server/cache/stranded-items.js', '!this.mayHide', 'true']],
  },
  {
    name: 'stranded-noreply',
    what: 'the item of an add without a reply is evicted after its timeout',
    edits: [['server/cache/stranded-items.js', 'waiter.isUnanswered ||', '']],
  },
  {
    name: 'stranded-of-another',
    what: 'a refused conditional delete evicts the lock of another client',
    edits: [['server/cache/stranded-items.js', "options.has('compare') ||", '']],
  },
  {
    name: 'volatile-lock',
    what: 'a lock under an evictable key is not logged',
    edits: [
      ['server/cache/volatile/volatile-cache.js', "if (!command.options.has('pin'))", 'if (true)'],
    ],
  },
  {
    name: 'volatile-uncovered',
    what: 'a volatile item returns when the lock that replaced it is deleted',
    edits: [
      ['server/cache/volatile/volatile-cache.js', 'return this.transit.move(key);', 'return true;'],
    ],
  },
  {
    name: 'volatile-unique',
    what: 'the CAS uniques of volatile items repeat after a restart',
    edits: [['server/cache/volatile/volatile-cache.js', '(term % TERMS) * UNIQUES_PER_TERM', '0']],
  },
  {
    name: 'volatile-overtakes',
    what: 'a volatile write overtakes a durable write of its connection',
    edits: [['server/write/write-policy.js', 'facts.followsWrites', 'false']],
  },
  {
    name: 'volatile-resent',
    what: 'a copy of a volatile write is applied after a restart',
    edits: [['server/keystore/sessions.js', 'volatile?.isLost === true &&', 'false &&']],
  },
  {
    name: 'volatile-after',
    what: 'a kept write that names a volatile write in `after` is rejected',
    edits: [
      [
        'server/cache/volatile/volatile-cache.js',
        'isApplied ? withAfter(bytes, 0) : bytes',
        'bytes',
      ],
    ],
  },
  {
    name: 'volatile-session',
    what: 'volatile writes wait until their session is logged',
    edits: [['server/cache/volatile/volatile-cache.js', 'shardToOpenIn(bytes) === null', 'false']],
  },
  {
    name: 'volatile-log-time',
    what: 'volatile items expire only by the time of applied entries',
    edits: [
      ['server/cache/volatile/volatile-cache.js', 'Math.floor(raft.logTimeMs)', 'logged.timeMs'],
    ],
  },
  {
    name: 'volatile-unwatched',
    what: 'a watch misses the changes of volatile items',
    edits: [
      [
        'server/keystore/merged-items.js',
        'for (const store of stores)',
        'for (const store of stores.slice(0, 1))',
      ],
    ],
  },
  {
    name: 'volatile-in-snapshot',
    what: 'a volatile item reaches a snapshot, and other members after growth',
    edits: [
      [
        'server/cache/volatile/volatile-cache.js',
        'const command = ready === line ?',
        'this.#options.state.machine.applyAlone(ready, 1); const command = ready === line ?',
      ],
    ],
  },
  {
    name: 'cache-flush-migrating',
    what: "a flush in cache mode passes over the hashes that have left a step's shard",
    edits: [['server/keystore/state-machine.js', 'Math.min(last, owned[1])', 'last']],
  },
  {
    name: 'cache-flush-outdated',
    what: 'a shard applies a flush in cache mode with outdated eviction settings',
    scenario: [
      'simulation/cache/cache-mode.test.ts',
      'at once waits for a shard whose eviction settings are outdated',
    ],
    edits: [['server/keystore/state-machine.js', 'this.evictionVersion < version', 'false']],
  },
  {
    name: 'reads-old-probe',
    what: "a voter's reply confirms reads that began after it was asked",
    edits: [
      ['client/cluster/term-probes.js', 'Math.max(covered, requestCount)', 'requestCount + 3'],
    ],
  },
  {
    name: 'reads-non-voter',
    what: "a learner's reply counts toward the quorum that confirms a read",
    scenario: [
      'simulation/proxy/round-trips.test.ts',
      'reports no term as a learner, and neither does the proxy',
    ],
    edits: [
      ['server/read/client-reads.js', 'if (!isVoter || log.needsRepair', 'if (log.needsRepair'],
      [
        'server/requests/delegation.js',
        'ids.flatMap((id) =>',
        'leader.config.members.flatMap(({ id }) =>',
      ],
      ['client/cluster/status-reply.js', 'own.filter(({ voter }) => voter)', 'own'],
    ],
  },
  {
    name: 'reads-delivered-early',
    what: 'a client delivers a value before the voters have confirmed it',
    edits: [['client/cluster/read-gate.js', 'if (number <= probes.confirmedCount)', 'if (true)']],
  },
  {
    name: 'cluster-switched',
    what: 'a client follows a load balancer to another cluster',
    scenario: [
      'simulation/proxy/identity.test.ts',
      'a second cluster is refused with an error that names both, until the first returns',
    ],
    edits: [['client/cluster/identity.js', '2 * knownCount > this.#addresses.size', 'true']],
  },
  {
    name: 'shard-unconfirmed',
    what: 'a server reads for another shard without confirming that its data is current',
    edits: [
      [
        'server/shards/routing/reads-for-others.js',
        "if (waiting.length === 0 && replica.canReadNow('keys') && isReady())",
        'if (true)',
      ],
    ],
  },
  {
    name: 'shard-kept-at-hand',
    what: "another shard's prefetched items are served to later reads",
    scenario: [
      'integration/server/shards/two-shards.test.ts',
      'the result of one get is not reused for a later get',
    ],
    edits: [
      ['server/shards/routing/read-router.js', 'view.release();', 'this.kept = view;'],
      [
        'server/service/client-gateway.js',
        'this.#policyFor(key)?.itemsFor(key) ?? null',
        'this.#policyFor(key)?.itemsFor(key) ?? this.shards?.reads.kept?.itemsFor(key) ?? null',
      ],
    ],
  },
  {
    name: 'shard-half-flushed',
    what: 'a flush_all clears only the shard of the server that receives it',
    edits: [
      ['server/shards/routing/flush-all.js', 'unconfirmed: [ALL_HASHES]', 'unconfirmed: []'],
      ['server/shards/routing/flush-all.js', 'shard < known.length', 'false'],
    ],
  },
  {
    name: 'move-unconfirmed-flush',
    what: 'a flush_all is answered OK without a report from the shard that is importing keys',
    scenario: [
      'simulation/shards/flush-with-stale-map.test.ts',
      'flush_all is not OK while a new shard with keys is cut off',
    ],
    edits: [
      [
        'server/shards/routing/flush-all.js',
        'rangesOf(view.state)',
        '[...rangesOf(view.state), ...(view.state.moves?.gift ? [view.state.moves.gift.range] : [])]',
      ],
    ],
  },
  {
    name: 'shard-forgotten',
    what: 'a restarted server assumes that it owns all keys',
    edits: [
      [
        'server/lifecycle/sharding.js',
        'replica.machine.config.shard ?? this.#known?.position',
        'undefined',
      ],
    ],
  },
  {
    name: 'silent-loading',
    what: 'a server registers with load balancers only after it has loaded its data',
    edits: [
      [
        'server/discovery/balancer-link.js',
        'const isNew = server.cluster === null',
        'if (server.isLoading) return; const isNew = server.cluster === null',
      ],
    ],
  },
  {
    name: 'shard-false-miss',
    what: 'keys of an unresponsive shard are reported as missing',
    scenario: [
      'unit/server/shards/routing/remote-reads.test.ts',
      'an unanswered read is retried after a while, and finally fails',
    ],
    edits: [
      [
        'server/shards/routing/remote-reads.js',
        'for (const read of late)\n            this.#end(read, why);',
        'for (const read of late) this.#end(read, new Map(read.keys.map((key) => [key, null])));',
      ],
    ],
  },
  {
    name: 'shard-lifetime',
    what: "another shard's items report their expiry in that shard's log time",
    edits: [
      [
        'server/shards/routing/reads-for-others.js',
        'millisecondsLeft(expiresAtMs, raft.logTimeMs)',
        'expiresAtMs',
      ],
      ['server/read/read-view.js', 'leftMs === 0 ? 0 : timeMs + leftMs', 'leftMs'],
    ],
  },
  {
    name: 'shard-mixed-up',
    what: 'reads batched into one request to another shard all get the first items of the reply',
    edits: [
      [
        'server/shards/routing/remote-reads.js',
        'const found = new Map();',
        'const found = new Map(); start = 0;',
      ],
    ],
  },
  {
    name: 'move-late-answer',
    what: 'a reply about an earlier migration batch is applied to the current one',
    edits: [
      [
        'server/shards/migration/planner.js',
        'return taken?.id === outgoing.id ? taken : null;',
        'return taken ?? null;',
      ],
    ],
  },
  {
    name: 'move-part-missing',
    what: 'the target shard does not log the last items of a batch',
    edits: [['server/shards/migration/migrator.js', 'of entries) {', 'of entries.slice(0, -1)) {']],
  },
  {
    name: 'move-gone-too-soon',
    what: 'the source shard deletes items before the target has them',
    edits: [
      [
        'server/shards/migration/planner.js',
        'outgoing && outcomeOf(outgoing, group, others)',
        'outgoing && (outcomeOf(outgoing, group, others) ?? { isTaken: true })',
      ],
    ],
  },
  {
    name: 'move-unordered',
    what: 'writes that wait for a migration resume in reverse order',
    edits: [
      [
        'server/shards/routing/held-writes.js',
        'others.splice(others.findLastIndex((other) => other.number <= number) + 1, 0, held)',
        'others.unshift(held)',
      ],
    ],
  },
  {
    name: 'move-new-unique',
    what: "an item's CAS unique changes when it migrates",
    edits: [
      [
        'server/shards/migration/migrator.js',
        'loadLine({ key, flags, leftMs, casUnique,',
        'loadLine({ key, flags, leftMs, casUnique: casUnique + 1,',
      ],
    ],
  },
  {
    name: 'move-taken-twice',
    what: 'a batch is imported twice',
    edits: [
      [
        'server/shards/migration/planner.js',
        'if (outgoing.id <= (own.moves?.taken[originOf(from.group)]?.id ?? 0))',
        'if (false)',
      ],
    ],
  },
  {
    name: 'move-late-taken',
    what: 'a late import acknowledgement deletes items that have migrated back',
    edits: [
      [
        'server/shards/migration/planner.js',
        'leaving && overlap(leaving.range, outgoing.range)',
        'false',
      ],
      [
        'server/shards/migration/planner.js',
        'if (outgoing && outcome) {',
        'if (outgoing && outcome && !first) {',
      ],
    ],
  },
  {
    name: 'move-asks-once',
    what: 'the target shard does not retry an unanswered request for items',
    edits: [['server/shards/migration/migrator.js', 'nowMs >= pull.dueMs', 'pull.to === null']],
  },
  {
    name: 'move-recovered-unique',
    what: 'a recovered shard ignores the CAS uniques that other shards have issued',
    edits: [['server/shards/migration/recovery.js', 'Math.max(0, highest - lastSequence)', '0']],
  },
  {
    name: 'move-retired-claims',
    what: 'a shard is retired while it recovers, and then claims hashes from old reports',
    scenario: [
      'simulation/shards/ownership-model.test.ts',
      'each hash has one owner through recoveries, growths, shrinks and late reports',
    ],
    edits: [
      ['server/shards/migration/planner.js', '!isPaused(situation) && isOver(', 'isOver('],
      [
        'server/shards/migration/recovery.js',
        'pausesOf(other.state, other.group).includes(group)',
        'their.heard?.groups.includes(group)',
      ],
    ],
  },
  {
    name: 'move-still-written',
    what: 'a shard accepts writes for keys that have migrated away',
    edits: [['server/write/proposer.js', '!acceptsHash(shard, hash, epoch)', 'false']],
  },
  {
    name: 'move-still-read',
    what: 'a shard serves reads for keys that have migrated away',
    edits: [
      ['server/shards/routing/reads-for-others.js', '!replica.hasHash(hashOf(key))', 'false'],
    ],
  },
  {
    name: 'move-counts-as-stored',
    what: 'a write to a key that has migrated away is reported as stored',
    edits: [
      [
        'server/write/outbox.js',
        'return MOVED_OUTCOME;',
        "return { ...outcome, reply: 'STORED' };",
      ],
    ],
  },
  {
    name: 'move-evict-kept',
    what: 'items are evicted although their keys are kept',
    edits: [['server/keystore/evictable.js', '!hasPrefix(key, this.#keep)', 'true']],
  },
  {
    name: 'evict-by-local-reads',
    what: 'a server that applies an eviction spares the items that its own clients have read',
    scenario: [
      'unit/server/keystore/eviction.test.ts',
      'an eviction removes only the items that are unchanged and still evictable',
    ],
    edits: [
      [
        'server/keystore/item-store.js',
        'if (found.casUnique !== casUnique ||',
        'if (this.#arena.stored(location).isFetched || found.casUnique !== casUnique ||',
      ],
    ],
  },
  {
    name: 'move-unique-again',
    what: 'a shard reuses the CAS uniques of imported items',
    edits: [['server/keystore/state-machine.js', 'this.#sequenceOffset = offset;', '']],
  },
  {
    name: 'move-leftovers',
    what: 'a recovered shard keeps items that have migrated away',
    scenario: [
      'unit/server/shards/migration/planner.test.ts',
      'a recovered shard removes the items of the ranges that have migrated away',
    ],
    edits: [['server/shards/migration/planner.js', 'foreignRanges(recovered)', '[]']],
  },
  {
    name: 'move-past-flush',
    what: 'a batch that migrates during a flush_all keeps its items',
    edits: [['server/keystore/state-machine.js', 'if (flush < this.#flushes.done)', 'if (false)']],
  },
  {
    name: 'move-old-lifetime',
    what: "migrated items keep their expiry in the source shard's log time",
    edits: [
      [
        'server/shards/migration/migrator.js',
        'millisecondsLeft(expiresAtMs, raft.logTimeMs)',
        'expiresAtMs',
      ],
      ['server/keystore/state-machine.js', 'leftMs === 0 ? 0 : this.#timeMs + leftMs', 'leftMs'],
    ],
  },
  {
    name: 'move-recovered-owner',
    what: 'a shard recovered from old data claims the ranges that it owned then',
    scenario: [
      'unit/server/shards/migration/planner.test.ts',
      'ownership stays unique if shards are recovered from any earlier state and gossip is late',
    ],
    edits: [
      ['protocol/cluster/shard-map.js', 'if (moves?.isUnsure)\n        return [];', ''],
      ['protocol/cluster/shard-map.js', 'if (moves.isUnsure)\n        return false;', ''],
    ],
  },
  {
    name: 'log-time-by-wall-clock',
    what: "a new leader uses the voters' wall clocks as log time",
    edits: [
      ['server/raft/raft.js', 'wallMs: this.logTimeMs, clockMs', 'wallMs: this.#wallMs, clockMs'],
      [
        'server/raft/raft.js',
        'this.#handlePollAnswer(this.id, true, this.logTimeMs)',
        'this.#handlePollAnswer(this.id, true, this.#wallMs)',
      ],
    ],
  },
  {
    name: 'log-time-of-new-member',
    what: "a new member keeps its wall clock as log time until the leader's first report",
    scenario: [
      'simulation/clocks.test.ts',
      'new voters whose clocks are ahead expire nothing early after an election',
    ],
    edits: [['server/raft/log-time.js', 'this.#isWallClock || ', '']],
  },
  {
    name: 'hasty-candidate',
    what: 'a candidate does not extend its timeout when disks are slow',
    scenario: raftScript('vote_patience'),
    edits: [
      ['server/raft/raft.js', 'DISK_DELAY_FACTOR * (this.#nowMs - this.#savingSinceMs)', '0'],
      ['server/raft/raft.js', 'Math.min(VOTE_BACKOFF_MAX, 2 * this.#voteBackoff)', '1'],
    ],
  },
  {
    name: 'slow-is-silent',
    what: 'followers that are syncing or receiving a large value count as unresponsive',
    scenario: raftScript('check_quorum_hung_disk'),
    edits: [['server/raft/raft.js', 'if (message.busy !== undefined) {', 'if (false) {']],
  },
  {
    name: 'forgotten-vote',
    what: 'the term is persisted before a vote is granted, but the vote is not',
    scenario: [
      'unit/server/log/vote-file.test.ts',
      'what was written last is read, also after a crash',
    ],
    edits: [['server/log/vote-file.js', "vote || '-'", "'-'"]],
  },
  {
    name: 'outcome-forgotten',
    what: 'the results of forwarded batches are dropped before their sender has them',
    scenario: [
      'integration/server/keystore/sessions.test.ts',
      'a batch is applied once, and a retry gets the same outcomes, even after a restart',
    ],
    edits: [['server/keystore/sessions.js', 'Math.min(run.heard, session.run)', 'session.run']],
  },
  {
    name: 'session-left-out',
    what: 'snapshots omit the sessions',
    edits: [['server/snapshots/keystore-files.js', 'header, view, sessions,', 'header, view, [],']],
  },
  {
    name: 'run-twice',
    what: 'a retransmitted batch of writes is applied twice',
    edits: [['server/keystore/sessions.js', 'if (run.run <= session.run) {', 'if (false) {']],
  },
  {
    name: 'number-twice',
    what: "a client's retried write is applied twice",
    edits: [
      [
        'server/keystore/sessions.js',
        'if (known)\n            return known',
        'if (false)\n            return known',
      ],
    ],
  },
  {
    name: 'number-after-end',
    what: "a late duplicate of a client's completed write is applied",
    scenario: [
      'integration/server/keystore/sessions.test.ts',
      'are not applied once the client has acknowledged or abandoned them',
    ],
    edits: [['server/keystore/sessions.js', 'if (number <= session.heard)', 'if (false)']],
  },
  {
    name: 'run-overtakes',
    what: 'a forwarded batch is applied although its predecessor is missing',
    edits: [['server/keystore/sessions.js', 'if (run.run > session.run + 1)', 'if (false)']],
  },
  {
    name: 'resend-postponed',
    what: 'later batches of forwarded writes postpone the resend timeout of a lost batch',
    scenario: [
      'simulation/calls/forwarded.test.ts',
      'a busy follower recovers when the leader loses a batch on an open connection',
    ],
    edits: [['server/write/outbox.js', 'due[0]?.number === this.#heardRun + 1', 'true']],
  },
  {
    name: 'old-leader-believed',
    what: "an old leader's out-of-space error is trusted although a newer leader may have the batch",
    scenario: [
      'unit/server/write/outbox.test.ts',
      'a refusal for lack of space is not final if a newer leader may have applied the write',
    ],
    edits: [
      [
        'server/write/outbox.js',
        'if (write.openCount === 1)\n                this.#options.finish(',
        'this.#options.finish(',
      ],
    ],
  },
  {
    name: 'ack-before-sync',
    what: 'an entry is acknowledged before it is durable',
    edits: [
      [
        'server/log/log-store.js',
        'this.#durable.write(all, offset)',
        'this.#newest.write(all, offset)',
      ],
    ],
  },
  {
    name: 'earlier-term-commit',
    what: "an earlier term's entry is committed by counting replicas",
    edits: [['server/raft/raft.js', '|| this.log.termAt(index) !== this.#term)', ')']],
  },
  {
    name: 'blind-truncation',
    what: 'an append truncates the log even without a conflict',
    edits: [
      [
        'server/raft/raft.js',
        'if (this.log.termAt(entry.index) === entry.term)\n                    continue;',
        '',
      ],
    ],
  },
  {
    name: 'stale-read',
    what: 'a leader serves reads without confirming its leadership',
    edits: [
      [
        'server/raft/read-rounds.js',
        'if (!this.#inFlight || round < this.#inFlight.round)',
        'if (!this.#inFlight)',
      ],
    ],
  },
  {
    name: 'read-before-noop',
    what: 'a leader issues a read index before committing an entry of its term',
    edits: [['server/raft/raft.js', 'if (this.#hasCommittedOwn) {', 'if (true) {']],
  },
  {
    name: 'asker-is-enough',
    what: "a follower's ReadIndex request confirms the leader without a quorum",
    scenario: raftScript('read_follower_five'),
    edits: [
      [
        'server/raft/raft.js',
        'if (isConfirmed && this.#hasCommittedOwn)',
        'if (this.#hasCommittedOwn)',
      ],
    ],
  },
  {
    name: 'asker-before-noop',
    what: "a leader answers a follower's ReadIndex request before committing an entry of its term",
    scenario: raftScript('read_follower_own_term'),
    edits: [
      ['server/raft/raft.js', 'if (isConfirmed && this.#hasCommittedOwn)', 'if (isConfirmed)'],
    ],
  },
  {
    name: 'chunk-kept',
    what: 'a write that waits for a leader still points into a reused read buffer',
    edits: [['server/write/forwarder.js', 'command: concatBuffers([command]),', 'command,']],
  },
  {
    name: 'config-on-uncommitted',
    what: 'a membership change starts before the previous one is committed',
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.#hasCommittedOwn || currentIndex > this.log.commitIndex)',
        'if (!this.#hasCommittedOwn)',
      ],
    ],
  },
  {
    name: 'reply-before-apply',
    what: 'a write is answered when it is proposed',
    edits: [
      [
        'server/write/proposals.js',
        'this.#proposals.set(index, { index, term, writes: [write], commandCount: write.count });',
        "this.#settle(write, { kind: 'applied', reply: 'STORED', index });",
      ],
    ],
  },
  {
    name: 'sets-before-apply',
    what: 'batched sets are answered when they are proposed',
    edits: [
      [
        'server/write/write-path.js',
        'this.#track(id, waiter, fill);\n        return true;',
        "forwarder.tell(waiter, { kind: 'applied', reply: 'STORED', index: id.index }); return true;",
      ],
    ],
  },
  {
    name: 'sets-miscounted',
    what: "batched sets count as one when an entry's replies are distributed",
    edits: [['server/write/proposals.js', '++commandCount < write.count', 'false']],
  },
  {
    name: 'sets-uncounted',
    what: "batched sets count as one toward an entry's command limit",
    scenario: [
      'unit/server/replica/replica.test.ts',
      'each count toward the limit of an entry, so no two share a sequence number',
    ],
    edits: [
      [
        'server/replica/wiring/core.js',
        'writer.extendEntry(entry, command, count)',
        'writer.extendEntry(entry, command, 1)',
      ],
    ],
  },
  {
    name: 'joins-late',
    what: 'a command is added to an entry that is already being written',
    edits: [
      [
        'server/raft/raft.js',
        'this.#hold.reset();\n            this.#close();',
        'this.#hold.reset();',
      ],
      ['server/raft/raft.js', 'if (entries.at(-1) === this.#openEntry)', 'if (false)'],
    ],
  },
  {
    name: 'learner-counts',
    what: 'a learner counts toward the quorum',
    edits: [
      [
        'server/raft/config.js',
        'config.members.filter((member) => member.voter)',
        'config.members',
      ],
    ],
  },
  {
    name: 'evicted-voter',
    what: 'a voter that was removed still counts',
    edits: [
      [
        'server/raft/raft.js',
        'if (!memberOf(this.config, id))\n                this.#progress.delete(id);',
        '',
      ],
      [
        'server/raft/raft.js',
        '#maybeCommit() {\n        const index = quorumValue(this.config, (id) => id === this.id ? this.log.stableIndex : (this.#progress.get(id)?.matchIndex ?? 0));',
        '#maybeCommit() {\n        const counted = [...this.#progress].filter(([id]) => memberOf(this.config, id)?.voter !== false).map(([, { matchIndex }]) => matchIndex);\n        const index = [...counted, this.log.stableIndex].sort((a, b) => b - a)[Math.floor(voterIds(this.config).length / 2)] ?? 0;',
      ],
    ],
  },
  {
    name: 'seal-left-loose',
    what: 'a batch is written after a seal that is not durable',
    edits: [['server/log/log-store.js', 'const loose = this.#looseSeal;', 'const loose = null;']],
  },
  {
    name: 'room-over-entries',
    what: 'a batch is written into space that is still being preallocated, and is overwritten',
    edits: [
      [
        'server/log/preallocation.js',
        'return this.#making !== null && end > this.#end;',
        'return false;',
      ],
    ],
  },
  {
    name: 'memory-too-soon',
    what: 'a log buffer is reused while its entries are still needed',
    edits: [
      ['server/log/log-memory.js', 'lastIndex >= firstIndex', 'false'],
      // A freed buffer would cause a TypeError, which is no evidence.
      ['server/log/log-memory.js', 'free(bytes.buffer)', 'bytes.fill(0)'],
    ],
  },
  {
    name: 'torn-record',
    what: 'a torn record is accepted as complete',
    scenario: ['unit/server/log/record.test.ts', 'command: any flipped bit is detected'],
    edits: [
      [
        'server/log/record.js',
        'if (crc32Of(bytes, bodyStart, end, headerCrc) !== crc)',
        'if (false)',
      ],
    ],
  },
  {
    name: 'old-log-elected',
    what: 'votes are granted to candidates with outdated logs',
    scenario: raftScript('vote_log_up_to_date'),
    edits: [
      [
        'server/raft/raft-log.js',
        'return isUpToDate(id, furthest(this.last, this.repairTarget));',
        'return true;',
      ],
    ],
  },
  {
    name: 'gap-accepted',
    what: 'an append is accepted although the preceding entry does not match',
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.log.matches(prev))',
        'if (prev.index > this.log.lastIndex)',
      ],
    ],
  },
  {
    name: 'copy-trusted',
    what: 'a server whose data directory was copied votes without being confirmed',
    scenario: [
      'integration/server/discovery/relocation/copied-directory.test.ts',
      'if a voter is down, a moved server waits, reports it, and an operator can confirm it',
    ],
    edits: [['server/lifecycle/arrival-check.js', 'if (why === null)', 'if (true)']],
  },
  {
    name: 'page-cache-trusted',
    what: 'data that is readable at startup is assumed to be durable',
    edits: [['server/log/log-store.js', 'unsealedFirst === null ? []', 'true ? []']],
  },
  {
    name: 'time-goes-back',
    what: "log time starts from the voters' estimate, even if the log is ahead of it",
    scenario: raftScript('log_time_behind'),
    edits: [
      ['server/raft/raft.js', 'Math.max(this.log.lastTimeMs, medianMs)', 'medianMs'],
      [
        'server/raft/raft.js',
        'return Math.max(this.log.lastTimeMs, this.#logTime.at(this.#passedMs));',
        'return this.#logTime.at(this.#passedMs);',
      ],
    ],
  },
  {
    name: 'overtaking',
    what: 'a write overtakes an earlier one of its connection that awaits a retry',
    scenario: [
      'unit/server/replica/replica.test.ts',
      'no write overtakes a refused one that awaits its retry',
    ],
    edits: [['server/write/forwarder.js', 'if (waitingCount > 0)', 'if (false)']],
  },
  {
    name: 'forgotten-debt',
    what: 'a log truncated by corruption forgets its repair target',
    scenario: [
      'integration/server/log/log-store.test.ts',
      'before the last seal ends the log there, and reports the location and repair target',
    ],
    edits: [
      [
        'server/log/log-store.js',
        'this.#repairTarget = scanned.repairTarget;',
        'this.#repairTarget = NO_ENTRY;',
      ],
    ],
  },
  {
    name: 'not-alone',
    what: 'a segment is created while a write to the previous one is in flight',
    scenario: [
      'integration/server/log/log-store.test.ts',
      'operations that wait for the log are not starved by writes',
    ],
    edits: [['server/log/log-store.js', 'while (this.#isWriting)', 'while (false)']],
  },
  {
    name: 'unheard-snapshot',
    what: 'a redundant snapshot is not acknowledged',
    scenario: raftScript('snapshot'),
    edits: [
      ['server/raft/raft.js', 'this.#isAckDue = true;\n        const isHere', 'const isHere'],
    ],
  },
  {
    name: 'cut-too-far',
    what: 'the log is compacted up to a snapshot that is not written yet',
    scenario: [
      'integration/server/power-cut.test.ts',
      'a power cut at any disk operation keeps acknowledged writes and leaves no partial one',
    ],
    edits: [
      [
        'server/snapshots/keystore-files.js',
        'this.bytes = await writeKeystore(',
        'raft.compact(store.cutTo(index));\n            this.bytes = await writeKeystore(',
      ],
    ],
  },
  {
    name: 'forgotten-flush',
    what: 'a snapshot does not restore a pending flush_all',
    scenario: ['unit/server/keystore/state-machine.test.ts', 'a pending flush survives a restore'],
    edits: [
      ['server/keystore/state-machine.js', 'this.#flushAtMs = flushAtMs;', 'this.#flushAtMs = 0;'],
    ],
  },
  {
    name: 'incr-where-asked',
    what: 'the receiving server executes an increment as a read and a set',
    edits: [
      [
        'server/memcached/connection.js',
        'this.store.write(command, slot);',
        `{ const [verb, key, delta] = command.toString('latin1').trimEnd().split(' ');
        const held = verb === 'incr' && !meta ? this.store.localView.itemsFor(key)?.get(key) : undefined;
        const sum = held && String(BigInt(String(held.value).trim()) + BigInt(delta));
        const set = held && Buffer.from(\`set \${key} \${held.flags} 0 \${sum.length}\\r\\n\${sum}\\r\\n\`);
        slot.sum = sum;
        this.store.write(set ?? command, slot); }`,
      ],
      [
        'server/memcached/connection.js',
        'const line = replyLine(outcome);\n        slot.audit',
        "const line = slot.sum && outcome.kind === 'applied' ? slot.sum : replyLine(outcome);\n        slot.audit",
      ],
    ],
  },
  {
    name: 'unlogged-touch',
    what: 'a get-and-touch changes only its reply, not the item',
    edits: [
      [
        'server/memcached/touching-reads.js',
        'change = after === undefined ? null : canonicalGet(key, options)',
        'change = null',
      ],
    ],
  },
  {
    name: 'win-twice',
    what: 'the recache winner is chosen from the item as it was when the request arrived',
    scenario: [
      'unit/server/memcached/connection.test.ts',
      'of two competing reads, only the first wins',
    ],
    edits: [
      [
        'server/memcached/read-queue.js',
        'part.reply = outcome.item ?? null;',
        'part.reply = outcome.item ? { ...outcome.item, marks: part.reply?.marks ?? outcome.item.marks } : null;',
      ],
    ],
  },
  {
    name: 'append-keeps-unique',
    what: "an append keeps the item's CAS unique",
    edits: [
      [
        'server/keystore/state-machine.js',
        'const joined = { ...item, flags,',
        'const joined = { ...item, casUnique: current.casUnique, flags,',
      ],
    ],
  },
  {
    name: 'neighbours-unique',
    what: "a batched binary set is answered with the previous set's CAS unique",
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'let cas = lastUnique - packets.length;',
        'let cas = lastUnique - packets.length - (packets.length > 1 ? 1 : 0);',
      ],
    ],
  },
  {
    name: 'failed-get-missed',
    what: 'a failed binary get is reported as a miss',
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'export function failurePacket(packet, failure) {',
        `export function failurePacket(packet, failure) {
    if (packet.opcode === OPCODE.get && failure !== 'NOT_FOUND') return missPacket(packet);`,
      ],
    ],
  },
  {
    name: 'quiet-failure',
    what: 'a failed quiet binary write gets no reply, which implies success',
    edits: [
      [
        'protocol/memcached/binary-replies.js',
        'return errorPacket(packet, status, why);',
        "return packet.isQuiet ? '' : errorPacket(packet, status, why);",
      ],
    ],
  },
  {
    name: 'lease-too-long',
    what: 'a lease outlasts the time for which voters withhold their votes',
    scenario: raftScript('lease'),
    edits: [['server/raft/lease.js', '(1 - CLOCK_RATE_MARGIN)', '1.5']],
  },
  {
    name: 'lease-without-margin',
    what: 'a lease has no margin for voters with faster clocks',
    scenario: raftScript('lease'),
    edits: [['server/raft/lease.js', '(1 - CLOCK_RATE_MARGIN)', '1']],
  },
  {
    name: 'lease-from-answer',
    what: "a lease starts at the quorum's reply instead of at the request",
    scenario: raftScript('lease_sent'),
    edits: [
      ['server/raft/lease.js', 'confirmed(round) {', 'confirmed(round, monotonicMs, wallMs) {'],
      [
        'server/raft/lease.js',
        'this.#since = this.#sent.shift()?.at ?? null;',
        'this.#sent.shift();\n            this.#since = { monotonicMs, wallMs };',
      ],
      [
        'server/raft/raft.js',
        'this.#lease.confirmed(round);',
        'this.#lease.confirmed(round, this.#nowMs, this.#wallMs);',
      ],
    ],
  },
  {
    name: 'lease-by-one-clock',
    what: 'a lease uses only the monotonic clock, which stops during a suspend',
    scenario: raftScript('lease_wall_clock'),
    edits: [['server/raft/lease.js', ' && this.#covers(wallMs - since.wallMs)', '']],
  },
  {
    name: 'lease-through-handover',
    what: 'a leader keeps its lease during a leadership transfer',
    scenario: raftScript('lease_handover'),
    edits: [
      [
        'server/raft/raft.js',
        "if (this.#role !== 'leader' || this.#transfer)",
        "if (this.#role !== 'leader')",
      ],
    ],
  },
  {
    name: 'lease-before-noop',
    what: 'a new leader holds a lease before committing an entry of its term',
    scenario: raftScript('lease_own_term'),
    edits: [
      [
        'server/raft/raft.js',
        'if (!this.#hasCommittedOwn || configIndex > log',
        'if (configIndex > log',
      ],
      ['server/raft/raft.js', 'Math.max(this.#firstIndex, configIndex)', 'configIndex'],
    ],
  },
  {
    name: 'read-after-old-write',
    what: 'a pipelined read is confirmed by a write that was submitted before the read arrived',
    edits: [['server/memcached/read-queue.js', 'writes.count > writes.countAtInput', 'true']],
  },
  {
    name: 'read-after-next-write',
    what: 'a follower executes pinned reads after the write behind them if it starts a batch',
    edits: [
      [
        'server/write/forwarder.js',
        'this.#outbox.beforeApply(run, 0);',
        'this.first = () => this.#outbox.beforeApply(run, 0);',
      ],
      [
        'server/write/forwarder.js',
        'this.#outbox.applied(run.run,',
        'if (run.isNew && run.done === 0) this.first(); this.#outbox.applied(run.run,',
      ],
    ],
  },
  {
    name: 'streamed-gat-overtaken',
    what: 'a write overtakes the rest of a streamed gat once a part of it has been logged',
    edits: [
      [
        'server/memcached/read-queue.js',
        'this.isChanging = false;',
        'this.isChanging = false; this.streamed = null;',
      ],
    ],
  },
  {
    name: 'promise-lost-at-start',
    what: 'a restarted voter does not withhold its vote',
    scenario: raftScript('lease_start'),
    edits: [['server/raft/raft.js', 'if (this.#keepsPromises)\n', 'if (false)\n']],
  },
  {
    name: 'promise-lost-at-close',
    what: "a voter stops withholding its vote when the leader's connection closes",
    scenario: raftScript('lease_closed'),
    edits: [
      [
        'server/raft/raft.js',
        'this.#leaderContactId && !this.#keepsPromises',
        'this.#leaderContactId',
      ],
    ],
  },
  {
    name: 'promise-lost-on-standing',
    what: 'a voter campaigns while it must withhold its vote',
    scenario: raftScript('lease_closed'),
    edits: [
      ['server/raft/raft.js', 'if (this.#keepsPromises && this.#isWithholding) {', 'if (false) {'],
    ],
  },
  {
    name: 'lock-release-any',
    what: 'releasing a lock deletes it whoever holds it',
    edits: [
      [
        'client/lock.js',
        'deleteIfRequest(this.#grant.name, this.token)',
        "{ ...deleteIfRequest(this.#grant.name, 0n), text: 'md ' + this.#grant.name + '\\r\\n' }",
      ],
    ],
  },
]

/**
 * @param compiled The compiled tree.
 * @returns the patched source files.
 * @throws Error if an edit no longer matches the code.
 */
export function withBug({ name, edits }: PlantedBug, compiled: string): Map<string, string> {
  const files = new Map<string, string>()
  for (const [file, find, replace] of edits) {
    const text = files.get(file) ?? readFileSync(join(compiled, 'src', file), 'utf8')
    const count = text.split(find).length - 1
    if (count !== 1)
      throw new Error(`${name}: ${JSON.stringify(find)} stands ${count} times in ${file}`)
    const changed = text.replace(find, () => replace)
    files.set(file, changed)
  }
  return files
}

/**
 * Copies the compiled tree and plants the bug in the copy.
 * @returns the copy's path.
 */
export function plant(bug: PlantedBug, compiled: string): string {
  const planted = join(compiled, '.bugs', bug.name)
  rmSync(planted, { recursive: true, force: true })
  mkdirSync(planted, { recursive: true })
  for (const folder of ['src', 'test']) {
    cpSync(join(compiled, folder), join(planted, folder), { recursive: true })
  }
  for (const [file, text] of withBug(bug, compiled)) {
    writeFileSync(join(planted, 'src', file), text)
  }
  return planted
}
