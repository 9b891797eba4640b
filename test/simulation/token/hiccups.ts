/** A token cluster with the shipped timing, whose members all have busy clients. */
import { expect } from 'vitest'
import type { Changed } from '../../../src/protocol/cluster/settings.ts'
import { DEFAULT_SLOWNESS } from '../../../src/server/limits/capacity-rules.ts'
import { SETTINGS } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { ScriptedSite } from './scripted-site.ts'

export const SYNC_MS = [4.5, 5.5] as const
const REQUESTS = {
  write: set('session', 'kept'),
  read: 'mg session\r\n',
  hit: 'mg page\r\n',
}
type Kind = keyof typeof REQUESTS

interface Wait {
  readonly machine: Machine
  readonly kind: Kind
  readonly startMs: number
  readonly endMs: number
  readonly reply: string
}

export class BusySite extends ScriptedSite {
  #waits: Wait[] = []

  static async of(count: number, reads: string): Promise<BusySite> {
    const site = new BusySite()
    const { cluster } = site
    site.settings = { ...SETTINGS, timing: 'shipped', slowness: DEFAULT_SLOWNESS }
    await site.grow(count)
    const change = async (step: () => Changed) => {
      for (let left = 100; left > 0 && !step().isDone; left--) await cluster.pass(10)
      expect(step()).toMatchObject({ isDone: true })
    }
    const { admin } = (site.leader as Machine).replica as NonNullable<Machine['replica']>
    await change(() => admin.changeEviction({ evict: ['all'], keep: ['session'] }))
    await change(() => admin.changeSetting('cache-mode', 'on'))
    await change(() => admin.changeSetting('reads', reads))
    await cluster.ask(set('page', 'cached'), site.leader)
    for (const machine of site.machines) {
      machine.host.syncDelayMs = SYNC_MS
      for (const kind of Object.keys(REQUESTS) as Kind[]) site.#keepBusy(machine, kind)
    }
    await cluster.pass(5_000) // a new process forgives pauses
    return site
  }

  get term(): number {
    return Math.max(...this.machines.map(({ replica }) => replica?.raft.term ?? 0))
  }

  get backedOffCount(): number {
    return this.machines.filter(({ replica }) => replica?.raft.backOffMs).length
  }

  /** The longest wait during `run` at the other members. A failed request counts as endless. */
  async longestWait(
    run: () => Promise<unknown>,
    victim?: Machine,
    kinds?: Kind[],
  ): Promise<number> {
    this.#waits = []
    await run()
    const waits = this.#waits.filter(
      ({ machine, kind }) => machine !== victim && (kinds?.includes(kind) ?? true),
    )
    expect(waits.length).toBeGreaterThan(0)
    const msOf = ({ reply, startMs, endMs }: Wait) =>
      reply.startsWith('SERVER_ERROR') ? Number.POSITIVE_INFINITY : Math.round(endMs - startMs)
    return Math.max(...waits.map(msOf))
  }

  /** Pauses a member at any point between two heartbeats. @returns the longest wait of the others' clients. */
  async pause(victim: Machine, ms: number): Promise<number> {
    const { cluster } = this
    await cluster.pass(cluster.world.between(0, 50))
    return this.longestWait(async () => {
      victim.host.pause()
      await cluster.pass(ms)
      victim.host.resume()
      await cluster.pass(500)
    }, victim)
  }

  /** To the others, a pause that outlasts the quorum timeout is a silent death. */
  loseLeader(): Promise<number> {
    return this.pause(this.leader as Machine, 1_400)
  }

  async makeLeader(machine: Machine): Promise<void> {
    while (this.leader !== machine) {
      this.leader?.replica?.raft.transferLeadership((id) => id === machine.id)
      await this.cluster.pass(200)
    }
  }

  #keepBusy(machine: Machine, kind: Kind): void {
    const { world } = this.cluster
    const client = this.cluster.connect(machine)
    let startMs = 0
    const send = () => {
      startMs = world.nowMs
      client.replies = ''
      client.send(REQUESTS[kind])
    }
    client.onReply = () => {
      this.#waits.push({ machine, kind, startMs, endMs: world.nowMs, reply: client.replies })
      world.after(world.between(10, 30), send)
    }
    send()
  }
}
