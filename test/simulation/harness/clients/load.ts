/** A client with private keys that writes at full speed, so a restarted follower must catch up. */
import { CLIENT_PORT, type ServerProcess } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

const SETS_AT_ONCE = 8
const VALUE_BYTES = 400
const TIMEOUT_MS = 500

export class Load {
  isStopped = false
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #io: ReturnType<Host['boot']>
  readonly #keyCount: number
  #count = 0

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    servers: readonly ServerProcess[],
    keyCount: number,
  ) {
    this.#world = world
    this.#servers = servers
    this.#keyCount = keyCount
    this.#io = new Host(world, network, name).boot()
    this.#connect()
  }

  #connect(): void {
    const world = this.#world
    const leader = this.#servers.find(({ replica }) => replica?.raft.role === 'leader')
    const { host } = leader ?? world.pick(this.#servers)
    let pending = 0
    let lastReplyMs = world.nowMs
    let isOver = false
    const stream = this.#io.network.connect(
      { host: host.name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          lastReplyMs = world.nowMs
          pending -= chunk.filter((byte) => byte === 10).length
          if (pending <= 0) write()
        },
        onEnd: () => {},
        onClose: () => {},
      },
    )
    const write = () => {
      if (this.isStopped) return
      pending = SETS_AT_ONCE
      const value = 'x'.repeat(VALUE_BYTES)
      const sets = Array.from(
        { length: SETS_AT_ONCE },
        () => `set load${this.#count++ % this.#keyCount} 0 0 ${VALUE_BYTES}\r\n${value}\r\n`,
      )
      stream.write(sets.join(''))
    }
    const watch = () => {
      if (isOver) return
      if (!this.isStopped && world.nowMs - lastReplyMs < TIMEOUT_MS) return world.after(100, watch)
      isOver = true
      stream.destroy()
      if (!this.isStopped) this.#connect()
    }
    write()
    watch()
  }
}
