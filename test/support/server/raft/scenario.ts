/**
 * Runs the commands of a scripted cluster (cluster.ts) from an ordinary test. Instead of comparing
 * the output, it checks after each command that no lease permits a stale read.
 */
import { expect } from 'vitest'
import type { Raft } from '../../../../src/server/raft/raft.ts'
import { RaftCluster, RUN_STEP_MS } from './cluster.ts'
import { describeId, type TestEntry } from './describe.ts'

export class Scenario {
  readonly #cluster = new RaftCluster()

  /** Server 1 leads term 2, all servers have committed entry 2, and a heartbeat was just answered. */
  static withLeader(config: string): Scenario {
    const scenario = new Scenario(config)
    scenario.run('tick all 600', 'deliver')
    scenario.pass(100)
    return scenario
  }

  constructor(config: string) {
    this.run(`cluster ${config}`)
  }

  /** @returns the output of the commands. */
  run(...lines: readonly string[]): string {
    return lines.map((line) => this.#runOne(line)).join('\n')
  }

  /** Lets time pass on all servers, while messages arrive at once. */
  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += RUN_STEP_MS) this.run(`run ${RUN_STEP_MS}`)
  }

  /** Proposes a command and delivers all messages. @returns whether that has committed it. */
  write(id: number): boolean {
    const isRefused = this.run(`propose ${id} x`, 'deliver').includes('refused:')
    const { log } = this.raft(id)
    return !isRefused && log.commitIndex === log.lastIndex
  }

  holdsLease(id: number | string): boolean {
    return this.#cluster.handle('lease', [String(id)]) === 'held'
  }

  raft(id: number): Raft<TestEntry> {
    const raft = this.#cluster.cores.find((each) => each.id === String(id))
    if (!raft) throw new Error(`server ${id} is stopped`)
    return raft
  }

  #runOne(line: string): string {
    const [command = '', ...args] = line.split(' ')
    const output = this.#cluster.handle(command, args)
    // A script that has lost its way must not pass.
    expect(output, line).not.toMatch(/throws:|nothing to (deliver|write)/)
    const { cores } = this.#cluster
    for (const holder of cores.filter(({ id }) => this.holdsLease(id))) {
      for (const { log } of cores) {
        const entry = { term: log.termAt(log.commitIndex), index: log.commitIndex }
        if (holder.log.matches(entry)) continue
        const lack = `server ${holder.id} holds a lease without committed entry ${describeId(entry)}`
        expect.fail(`stale read: ${lack}, after "${line}"`)
      }
    }
    return output
  }
}
