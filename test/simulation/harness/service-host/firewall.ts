/** A model of the firewall that holds memcached's clients. A held request arrives when the hold ends. */
import type { Stream } from '../../../../src/io/io.ts'
import type { HostFirewall } from '../../../../src/io/service-host.ts'
import type { SimStream } from '../environment/network.ts'
import type { ModelProcess } from './process.ts'

const POLL_MS = 10
const FINAL_MS = 60_000

export class ModelFirewall {
  isInstalled = true
  #untilMs = 0
  /** The clients' ends. */
  #exempt: ReadonlySet<Stream | null> = new Set()

  /** The model has no port numbers for clients, so it exempts the caller's open streams. */
  of(caller: ModelProcess): HostFirewall {
    const { world, network } = caller.machine
    return {
      canHoldPorts: async () => this.isInstalled,
      holdPorts: async ({ forMs }) => {
        if (!this.isInstalled) throw new Error('spawn nft ENOENT')
        this.#untilMs = world.nowMs + forMs
        this.#exempt = new Set(network.streams.values().filter((each) => caller.owns(each)))
      },
      extendHold: async (forMs) => {
        if (this.#untilMs <= world.nowMs) return false
        this.#untilMs = world.nowMs + forMs
        return true
      },
      releasePorts: async () => this.release(),
    }
  }

  release(): void {
    this.#untilMs = 0
  }

  /** @returns false if a hold has expired without a release. */
  finalize(nowMs: number): boolean {
    if (this.#untilMs === 0) return true
    if (this.#untilMs <= nowMs) return false
    this.#untilMs = nowMs + FINAL_MS
    this.#exempt = new Set()
    return true
  }

  /** @returns a handler of the stream's data, which keeps that data back during a hold. */
  filter(
    { io, machine }: ModelProcess,
    stream: Stream,
    onData: (chunk: Buffer) => void,
  ): (chunk: Buffer) => void {
    const waiting: Buffer[] = []
    const deliver = (): void => {
      const isHeld =
        machine.world.nowMs < this.#untilMs && !this.#exempt.has((stream as SimStream).peer)
      if (isHeld) io.timers.after(POLL_MS, deliver)
      else onData(Buffer.concat(waiting.splice(0)))
    }
    return (chunk) => {
      if (waiting.push(chunk) === 1) deliver()
    }
  }
}
