/**
 * Simulates cluster key management: an operator enables a key with two rolling restarts, then
 * rotates it repeatedly, one machine at a time. Recorded datagrams are also replayed to any member.
 */
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import { headOf, subkeyOf, unseal } from '../../../../src/auth/seal.ts'
import type { Address } from '../../../../src/io/io.ts'
import type { Process } from '../clusters/processes.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

type Stage = 'none' | 'both' | 'sealed'

interface Held {
  readonly stage: Stage
  readonly keys: ClusterKeys | undefined
  file: readonly string[]
}

/** Encrypted datagrams outside this size range are not votes, so they are not decrypted. */
const VOTE_BYTES = { min: 150, max: 300 } as const

export class Keyring {
  isStopped = false
  readonly #world: World
  readonly #network: SimNetwork
  readonly #held = new Map<Process, Held>()
  #stage: Stage
  #file: readonly string[] = ['key 1']
  #lastKey = 1
  readonly #all = new ClusterKeys(this.#file)
  #lastTo: Address | null = null

  constructor(world: World, network: SimNetwork, startsWithKey: boolean) {
    this.#world = world
    this.#network = network
    this.#stage = startsWithKey ? 'sealed' : 'none'
    network.keyring = this
    world.after(world.between(3_000, 20_000), () => this.#step())
  }

  /** Returns the keys for a process that is starting. */
  keysFor(process: Process): ClusterKeys | undefined {
    const [stage, file] = [this.#stage, this.#file]
    const keys = stage === 'none' ? undefined : new ClusterKeys(file, stage === 'both')
    this.#held.set(process, { stage, keys, file })
    return keys
  }

  /** Updates one process, or begins the next stage if all are up to date. */
  #step(): void {
    if (this.isStopped) return
    const world = this.#world
    const [process, held] =
      [...this.#held].find(([{ host }, { stage, file }]) => {
        return host.isUp && (stage !== this.#stage || file !== this.#file)
      }) ?? []
    if (!process || !held) this.#advance()
    else if (held.stage !== this.#stage) process.kill(world.between(50, 500))
    else {
      held.file = this.#file
      held.keys?.replace(this.#file)
    }
    world.after(world.between(0, this.#stage === 'both' ? 4_000 : 1_500), () => this.#step())
  }

  #advance(): void {
    const [first = '', second] = this.#file
    if (this.#stage !== 'sealed') this.#stage = this.#stage === 'none' ? 'both' : 'sealed'
    else if (second === undefined) {
      this.#file = [first, `key ${++this.#lastKey}`]
      this.#all.replace(this.#file)
    } else this.#file = first === `key ${this.#lastKey}` ? [first] : [second, first]
    this.#world.trace('!', () => `keys: ${this.#stage}, ${this.#file}`)
  }

  /** Observes a datagram in transit. @returns its plaintext if it could be a vote. */
  see(sent: Uint8Array, from: Address, to: Address): Uint8Array {
    const bytes = Buffer.from(sent.buffer, sent.byteOffset, sent.length)
    if (!headOf(bytes)) return bytes
    const world = this.#world
    if (!this.isStopped && world.chance(0.02)) {
      const victim = world.chance(0.5) ? to : (this.#lastTo ?? to)
      const delayMs = world.between(0, world.pick([10, 1_000, 20_000]))
      world.after(delayMs, () => this.isStopped || this.#network.inject(bytes, from, victim))
      this.#lastTo = to
    }
    return unsealVote(bytes, this.#all)
  }
}

/** @returns a datagram's plaintext if it could be a vote, and otherwise the datagram. */
export function unsealVote(bytes: Buffer, keys: ClusterKeys): Buffer {
  const head = bytes.length >= VOTE_BYTES.min && bytes.length <= VOTE_BYTES.max && headOf(bytes)
  if (!head) return bytes
  const key = keys.find(head.keyId)
  return (key && unseal(subkeyOf(key, head.sender), bytes)) || bytes
}
