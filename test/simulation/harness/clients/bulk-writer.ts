/**
 * A client with private keys that occasionally pipelines more sets than fit in one log entry.
 * With large values, servers evict applied entries from memory and must read the log for lagging
 * followers. On small disks it overwrites many keys, so that the log needs all the free space.
 */

import type { ServerProcess } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import { ask } from './ask.ts'

const PAUSE_MS = [1_000, 8_000] as const
/** The shorter pause used when filling a disk. */
const FILLING_PAUSE_MS = [200, 1_500] as const
/** More than fit in one entry (`GROUP_COMMANDS_MAX`). */
const SETS = [257, 600] as const
/** Sets per burst when there are several keys. */
const KEYS_AT_ONCE = 30
/** Values of at least this size are sent one at a time. */
const LARGE_BYTES = 10_000

export class BulkWriter {
  readonly #world: World
  readonly #servers: readonly ServerProcess[]
  readonly #surprises: string[]
  readonly #io: ReturnType<Host['boot']>
  readonly #set: string
  readonly #isLarge: boolean
  readonly #keyCount: number
  isStopped = false

  /** @param surprises Collects invalid replies. */
  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    servers: readonly ServerProcess[],
    surprises: string[],
    valueBytes: number,
    keyCount = 1,
  ) {
    this.#keyCount = keyCount
    this.#world = world
    this.#servers = servers
    this.#surprises = surprises
    this.#io = new Host(world, network, name).boot()
    this.#isLarge = valueBytes >= LARGE_BYTES
    this.#set = `set filler 0 0 ${valueBytes}\r\n${'x'.repeat(valueBytes)}\r\n`
    this.#pause()
  }

  #pause(): void {
    const [least, most] = this.#keyCount === 1 ? PAUSE_MS : FILLING_PAUSE_MS
    this.#world.after(this.#world.between(least, most), () => {
      if (this.isStopped) return
      this.fill()
      this.#pause()
    })
  }

  #setOfAny(): string {
    return this.#set.replace('filler', `filler${this.#world.integer(1, this.#keyCount)}`)
  }

  fill(): void {
    const world = this.#world
    const { host } = world.pick(this.#servers)
    const count = this.#isLarge ? 1 : world.integer(...SETS)
    const sets =
      this.#keyCount === 1
        ? this.#set.repeat(count)
        : Array.from({ length: KEYS_AT_ONCE }, () => this.#setOfAny()).join('')
    ask(world, this.#io, host, sets, (text) => {
      const lines = text.split('\r\n').slice(0, -1)
      const odd = lines.find((line) => line !== 'STORED' && !line.startsWith('SERVER_ERROR '))
      if (odd !== undefined) this.#surprises.push(`a set of many -> ${odd}`)
      if (lines.length > count) this.#surprises.push(`${count} sets -> ${lines.length} replies`)
    })
  }
}
