/**
 * A token cluster in cache mode, in which only the links between machines and the syncs take time.
 * Both times are fixed, so the duration of a request shows what the request has waited for.
 */
import type { Io } from '../../../src/io/io.ts'
import { DEFAULT_RULES } from '../../../src/options/defaults.ts'
import { CLIENT_PORT, PEER_PORT } from '../harness/clusters/processes.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { TimedClient } from '../harness/clusters/with-proxy.ts'
import { Host } from '../harness/environment/host.ts'
import { ScriptedSite } from './scripted-site.ts'

export const ROUND_TRIP_MS = 0.1
/** A sync takes this much longer than a round trip, so the last digit of a duration counts syncs. */
const SYNC_MARK_MS = 0.001
export const SYNC_MS = ROUND_TRIP_MS + SYNC_MARK_MS

export type Cost = readonly [roundTrips: number, syncs: number]
export type Role = 'leader' | 'follower' | 'standby'

/** A timer lasts at least 1 ms, and so adds at least ten to the sum of both counts. */
export function costOf(durationMs: number): Cost {
  const marks = Math.round(durationMs / SYNC_MARK_MS)
  const marksPerTrip = Math.round(ROUND_TRIP_MS / SYNC_MARK_MS)
  const syncs = marks % (marksPerTrip / 2)
  return [(marks - syncs) / marksPerTrip - syncs, syncs]
}

export class TimedSite extends ScriptedSite {
  /** The writes to streams between machines, and the replies to the clients of `startClient`. */
  messageCount = 0
  replyCount = 0
  readonly #apps: Io = new Host(this.cluster.world, this.cluster.network, 'apps').boot()

  static async start(machineCount = 3, votersMax = DEFAULT_RULES.votersMax): Promise<TimedSite> {
    const site = new TimedSite({ ...DEFAULT_RULES, votersMax })
    site.settings = { ...site.settings, timing: 'shipped', segmentBytes: 16_000_000 }
    site.prepare = (machine) => {
      machine.startOptions = { evicts: true, keep: ['session:'], isCacheMode: true }
    }
    await site.grow(3)
    while (site.machines.length < machineCount) site.join()
    await site.until(() => site.has([Math.min(machineCount, votersMax), machineCount]))
    return site
  }

  /** Call it after the last restart. */
  async fixTimes(): Promise<void> {
    const { network } = this.cluster
    Object.assign(network.weather, { delayMsMin: 0, delayMsMax: 0 })
    network.splitRatio = 0
    network.onSent = (_, { port }, stream) => {
      if (stream && port === PEER_PORT) this.messageCount++
    }
    for (const { host } of this.machines) {
      host.syncDelayMs = [SYNC_MS, SYNC_MS]
      host.writeDelayMs = [0, 0]
      network.slowTo.set(host.name, ROUND_TRIP_MS / 2)
      for (const to of this.machines)
        network.exactDelays.set(`${host.name}>${to.host.name}`, ROUND_TRIP_MS / 2)
    }
    await this.cluster.pass(200)
  }

  get syncCount(): number {
    return this.machines.reduce((sum, { replica }) => sum + (replica?.info.logSyncCount ?? 0), 0)
  }

  machineOf(role: Role): Machine {
    const isVoter = role === 'follower'
    const other = this.followers.find(({ replica }) => replica?.raft.isVoter === isVoter)
    return (role === 'leader' ? this.leader : other) as Machine
  }

  connect(machine: Machine): TimedClient {
    return new TimedClient(this.cluster, this.#apps, machine)
  }

  /** Starts a client that pauses after each reply, and then sends its next request. */
  startClient({ host }: Machine, nextRequest: () => string, pauseMs: () => number): void {
    const sendNext = (): void =>
      this.cluster.world.after(pauseMs(), () => stream.write(nextRequest()))
    const onData = (): void => {
      this.replyCount++
      sendNext()
    }
    const address = { host: host.name, port: CLIENT_PORT }
    const stream = this.#apps.network.connect(address, { onData, onEnd() {}, onClose() {} })
    sendNext()
  }
}
