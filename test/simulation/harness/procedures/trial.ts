/**
 * One run of a scenario: disturbed attempts under users, one undisturbed rerun, and a repetition.
 *
 * - After a failure, the port serves the sessions if it did before, unless a leave has removed the
 *   member.
 * - After a kill of a takeover, or of a single server's undo, the port serves again by itself.
 * - After a kill or a reboot, the journal exists, unless nothing has changed or the goal is reached.
 * - After the rerun, the goal is reached, and nothing temporary is left. No session is lost and no
 *   logout is undone, except in a window that a command has printed. A boot that starts an empty
 *   memcached excuses lost sessions, but no undone logout. A power cut excuses the last fills.
 * - The repetition changes no setting, and restarts no server.
 *
 * The first three checks apply only after a single fault.
 */
import { type ProcedureName, readJournal } from '../../../../src/procedures/journal.ts'
import { MEMCACHED, SERVICE } from '../../../../src/procedures/names.ts'
import { type CheckedServer, fail } from '../checks/invariants.ts'
import type { Invariant } from '../checks/names.ts'
import { RaftChecks } from '../checks/raft-checks.ts'
import type { ClientStats } from '../clients/memcached-client.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { completeIn } from '../service-host/complete.ts'
import type { ModelMachine } from '../service-host/machine.ts'
import { type CommandOutcome, type Interruption, REBOOT_MS, runModelCommand } from './command.ts'
import {
  clusterStatusAt,
  configurationOf,
  differencesFrom,
  type Goal,
  goalOf,
  leftoversAt,
} from './goals.ts'
import { NEW_PEER_PORT, OBSTACLES, type Obstacle, type ProcedureScenario } from './scenarios.ts'
import { bootScenario, procedureNamed } from './setup.ts'
import { type LossWindow, MachineUsers } from './users.ts'

/** Requests cost most of a run's time, so users come at this share of the changes, and seldom otherwise. */
const VISIT_RATIO = 0.25
const VISIT_MS = 500
/** Just before a switch, users come this often, so that some meet each step of the switch. */
const RUSH = { visitCount: 40, everyMs: 4 } as const
/** The time and the users between two commands. */
const OPERATOR_MS = 150
const OPERATOR_VISITS = 4
const SERVE_MS = 3_000
const POLL_MS = 100
/** A repeated undo or leave exits with 1. */
const NOTHING_TO_DO = /there is nothing to (undo|leave)/

export interface Disturbance {
  readonly interruption?: Interruption | undefined
  readonly obstacle?: Obstacle | undefined
}

type RaftCounts = RaftChecks<CheckedServer>['counts']

export class ProcedureTrial {
  readonly raftCounts: RaftCounts
  readonly #world: World
  readonly #scenario: ProcedureScenario
  readonly #machine: ModelMachine
  /** Another member, or else the machine itself. */
  readonly #witness: ModelMachine
  readonly #users: MachineUsers
  readonly #witnessUsers: MachineUsers
  readonly #goal: Goal
  /** The times for which the commands have said that writes may be lost. */
  readonly #windows: LossWindow[] = []
  /** When a boot has last started an empty memcached. */
  #emptiedMs = 0

  private constructor(
    scenario: ProcedureScenario,
    raftCounts: RaftCounts,
    hasBareIds: boolean,
    machine: ModelMachine,
    witness = machine,
  ) {
    this.raftCounts = raftCounts
    this.#world = machine.world
    this.#scenario = scenario
    this.#machine = machine
    this.#witness = witness
    this.#users = new MachineUsers(machine, hasBareIds)
    this.#witnessUsers = new MachineUsers(witness, hasBareIds)
    this.#goal = scenario.moves ? 'moved member' : goalOf(scenario.procedure, witness === machine)
  }

  static async begin(world: World, scenario: ProcedureScenario): Promise<ProcedureTrial> {
    const hasBareIds = world.chance(0.5)
    const machines = await bootScenario(world, scenario, hasBareIds)
    let machine = machines.at(-1) as ModelMachine
    const raftCounts = checkRaft(machine.network, machines)
    if (scenario.from === 'leader' || scenario.from === 'follower') {
      const status = await completeIn(world, 'an election', () => clusterStatusAt(machine))
      const leader = status?.members.find(({ id }) => id === status.leader)
      machine = world.pick(
        machines.filter(({ ip }) => (ip === leader?.sip) === (scenario.from === 'leader')),
      )
    }
    machine.listingMs = scenario.listingMs ?? 0
    machine.firewall.isInstalled = !scenario.lacksFirewall
    // A join would stop a server that is still starting, instead of renewing its key.
    if (scenario.from === 'outdated key')
      await completeIn(world, 'a start', () => machine.manager.start(SERVICE))
    const trial = new ProcedureTrial(
      scenario,
      raftCounts,
      hasBareIds,
      machine,
      machines.find((each) => each !== machine),
    )
    await trial.#startUsers()
    return trial
  }

  get stats(): ClientStats {
    return this.#users.stats
  }

  get #hasServed(): boolean {
    return !['nothing', 'outdated key'].includes(this.#scenario.from)
  }

  get #runsMemcached(): boolean {
    const { id, activeState } = this.#machine.manager.stateOf(MEMCACHED)
    return id === MEMCACHED && activeState !== 'inactive'
  }

  async #startUsers(): Promise<void> {
    const logIn = async (users: MachineUsers): Promise<void> => {
      await this.#awaitServing(users, 'a machine serves after its boot')
      await completeIn(this.#world, 'the logins', () => users.logIn())
    }
    if (this.#witness !== this.#machine) await logIn(this.#witnessUsers)
    if (this.#hasServed) await logIn(this.#users)
    this.#keepVisiting()
  }

  #keepVisiting(): void {
    if (this.#witness !== this.#machine && this.#world.chance(0.3)) this.#witnessUsers.visit()
    else this.#visit()
    this.#world.after(VISIT_MS, () => this.#keepVisiting())
  }

  #visit(): void {
    // After a leave, a boot starts a memcached that has nothing to do with the cluster's sessions.
    if (this.#goal !== 'left' || !this.#runsMemcached) this.#users.visit()
  }

  /** Runs the scenario's command, and checks what a failure, a kill or a reboot has left. */
  async attempt({ interruption, obstacle }: Disturbance): Promise<CommandOutcome> {
    const machine = this.#machine
    const before = configurationOf(machine)
    const isFirst = !(await readJournal(machine.files))
    if (obstacle) machine.cannotStart = OBSTACLES[obstacle]
    const outcome = await this.#run(this.#scenario.procedure, interruption)
    const { end } = outcome
    if (end === 'reboot') {
      for (const users of [this.#users, this.#witnessUsers]) users.notePowerCut()
      await this.#world.runFor(REBOOT_MS + 1)
      if (this.#runsMemcached) this.#emptiedMs = this.#users.wallMs
    }
    for (let left = OPERATOR_VISITS; left > 0; left--) this.#visit()
    await this.#world.runFor(OPERATOR_MS)
    const isOnlyFault = isFirst && !(interruption && obstacle)
    if (isOnlyFault && end === 'failure') await this.#checkAfterFailure()
    if (isOnlyFault && end === 'kill' && this.#scenario.procedure === 'join' && this.#hasServed) {
      if ((await this.#probe(this.#users)) === 'timeout')
        fail('a killed join leaves no client waiting', machine.ip)
    }
    // A member that has left its cluster has no server to return to.
    const { procedure, from } = this.#scenario
    const mustReopen = procedure === 'takeover' || (procedure === 'undo' && from === 'standalone')
    if (isOnlyFault && end === 'kill' && mustReopen)
      await this.#awaitServing(this.#users, 'the port serves after a failure')
    machine.cannotStart = () => false
    const isChanged = configurationOf(machine) !== before
    if (isOnlyFault && end !== 'failure' && isChanged && !(await readJournal(machine.files)))
      await this.#checkGoal(this.#goal, 'an unfinished procedure has a journal')
    return outcome
  }

  /** Runs another procedure if the scenario's is unfinished. @returns whether it has succeeded, which ends the trial. */
  async supersede(procedure: ProcedureName): Promise<boolean> {
    if (!(await readJournal(this.#machine.files))) return false
    const { end, output } = await this.#run(procedure)
    if (end !== 'success') return false
    const goal = goalOf(procedure, this.#witness === this.#machine)
    // A takeover accepts a member as it is, and a leave accepts whatever a rollback has restored.
    const { from } = this.#scenario
    if (procedure === 'takeover' && from === 'follower') await this.#checkEnd('member')
    else if (!output.includes('This machine is in no cluster')) await this.#checkEnd(goal)
    else if (from === 'memcached' || from === 'standalone') await this.#checkEnd(from)
    return true
  }

  async finish(): Promise<void> {
    await this.#runUndisturbed('one rerun finishes the job')
    await this.#checkEnd(this.#goal)
    const describe = (): string => {
      const pids = [MEMCACHED, SERVICE].map(
        (unit) => this.#machine.manager.processOf(unit)?.io.process.pid,
      )
      return `${pids} ${leftoversAt(this.#machine)} ${configurationOf(this.#machine)}`
    }
    const before = describe()
    await this.#runUndisturbed('a repetition succeeds')
    if (describe() !== before) fail('a repetition changes nothing', `\n${before}\n${describe()}`)
  }

  async #runUndisturbed(checker: Invariant): Promise<void> {
    const { end, output } = await this.#run(this.#scenario.procedure)
    if (end !== 'success' && !NOTHING_TO_DO.test(output))
      fail(checker, `${output.split('\n').at(-1)}`)
  }

  async #run(name: ProcedureName, interruption?: Interruption): Promise<CommandOutcome> {
    this.#world.trace('!', () => `raftcached ${name}`)
    const address = this.#scenario.moves
      ? { sip: this.#machine.ip, sport: NEW_PEER_PORT }
      : undefined
    let hasRushed = false
    const outcome = await runModelCommand(
      this.#machine,
      procedureNamed(name, this.#witness, address, this.#users.hasBareIds),
      interruption,
      (call) => {
        if (this.#world.chance(VISIT_RATIO)) this.#visit()
        if (hasRushed || call !== (name === 'undo' ? 'syncUnits' : 'holdPorts')) return
        hasRushed = true
        for (let count = 0; count < RUSH.visitCount; count++)
          this.#world.after(count * RUSH.everyMs, () => this.#visit())
      },
    )
    const reports = outcome.output.matchAll(/(Writes|New keys) from (\S+) to (\S+) /g)
    // Only the last resort of a rollback, into a memcached that serves, has a window on every machine.
    const mayUndo = this.#scenario.lacksFirewall || outcome.output.includes('has started empty')
    for (const [line, what, from = '', to = ''] of reports) {
      const isOfLogins = what === 'New keys'
      if (!isOfLogins && !mayUndo) fail('no logout is undone', line)
      this.#windows.push({ span: [Date.parse(from), Date.parse(to)], isOfLogins })
    }
    return outcome
  }

  async #checkAfterFailure(): Promise<void> {
    if (!this.#hasServed) return
    if (this.#goal === 'left' && !(await this.#differencesFrom('left')).includes('membership'))
      return
    await this.#awaitServing(this.#users, 'the port serves after a failure')
    // The rerun reports the window of an unfinished procedure.
    const journal = await readJournal(this.#machine.files)
    const { lossFromMs = Infinity, unlistedFromMs = Infinity } = journal ?? {}
    const toMs = journal?.lossToMs ?? this.#users.wallMs
    const pending: LossWindow[] = [
      { span: [lossFromMs, toMs], isOfLogins: false },
      { span: [unlistedFromMs, toMs], isOfLogins: true },
    ]
    await completeIn(this.#world, 'a check', () =>
      this.#users.check(this.#users, [...this.#windows, ...pending], this.#emptiedMs),
    )
  }

  async #checkEnd(goal: Goal): Promise<void> {
    const leftovers = leftoversAt(this.#machine)
    if (leftovers.length > 0) fail('nothing temporary is left', leftovers.join(', '))
    await this.#checkGoal(goal, 'the goal is reached')
    await this.#awaitServing(this.#witnessUsers, 'the other machines serve')
    await completeIn(this.#world, 'a check', async () => {
      const reader = goal === 'left' ? this.#witnessUsers : this.#users
      const emptiedMs = goal === 'left' && this.#goal === 'left' ? 0 : this.#emptiedMs
      await this.#users.check(reader, this.#windows, emptiedMs)
      await this.#witnessUsers.check(goal.endsWith('member') ? this.#users : this.#witnessUsers)
    })
  }

  async #checkGoal(goal: Goal, checker: Invariant): Promise<void> {
    if (goal !== 'left') await this.#awaitServing(this.#users, checker)
    const differences = await this.#differencesFrom(goal)
    if (differences.length > 0) fail(checker, `wrong for "${goal}": ${differences.join(', ')}`)
  }

  #differencesFrom(goal: Goal): Promise<string[]> {
    return completeIn(this.#world, 'a check', () =>
      differencesFrom(goal, this.#machine, this.#witness),
    )
  }

  async #awaitServing(users: MachineUsers, checker: Invariant): Promise<void> {
    const endMs = this.#world.nowMs + SERVE_MS
    for (let reply = await this.#probe(users); reply !== 'HD'; reply = await this.#probe(users)) {
      if (this.#world.nowMs > endMs) fail(checker, `a login gets "${reply}"`)
      await this.#world.runFor(POLL_MS)
    }
  }

  #probe(users: MachineUsers): Promise<string> {
    return completeIn(this.#world, 'a login', () => users.probe())
  }
}

/** From now on, checks the Raft invariants after every event. */
function checkRaft(network: SimNetwork, machines: readonly ModelMachine[]): RaftCounts {
  const { world } = network
  const servers = machines.map(({ server }) => server)
  const deferred: unknown[] = []
  const checks = new RaftChecks(
    { world, network, servers },
    (error) => deferred.push(error),
    () => {},
  )
  world.onEvent = () => {
    if (deferred.length > 0) throw deferred[0]
    checks.check()
  }
  return checks.counts
}
