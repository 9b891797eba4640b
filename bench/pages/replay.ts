/** Replays a recorded page, one command at a time, and compares each reply with the recording. */
import type { Reply, TextClient } from '../../test/support/text-client.ts'
import { setRequest } from '../cache/connection.ts'
import { initialItems, isRead, type Recording, type Step, valueBytes } from './recordings.ts'
import { ask, connect, KEPT_PREFIX } from './requests.ts'
import type { Store } from './stores.ts'

let groupCount = 0

export class Replay {
  readonly #recording: Recording
  readonly #store: Store
  readonly #connections = new Map<string, TextClient>()
  readonly #uniques = new Map<string, string | undefined>()
  /** A part of every key, so that no replay sees the writes of another. */
  #group = 0

  constructor(recording: Recording, store: Store) {
    this.#recording = recording
    this.#store = store
  }

  /** Stores the items that the page expects. A page that only reads keeps its items. */
  async prepare(): Promise<void> {
    const writes = this.#recording.steps.some((step) => step.keys.length > 0 && !isRead(step))
    if (this.#group !== 0 && !writes) return
    this.#group = ++groupCount
    const { client } = this.#store
    const stored = Array.from(initialItems(this.#recording), ([key, bytes]) => {
      return ask(client, setRequest(this.#expand(key), '0'.repeat(bytes)))
    })
    await Promise.all(stored)
    // Fills are acknowledged early. A kept write waits until they are committed.
    await ask(client, setRequest(`${KEPT_PREFIX}barrier`, '0'))
  }

  /** @returns the milliseconds that the page took. */
  async time(): Promise<number> {
    const startMs = performance.now()
    for (const step of this.#recording.steps) await this.#run(step)
    return performance.now() - startMs
  }

  async #run(step: Step): Promise<void> {
    const { connection, command } = step
    const client = this.#connections.get(connection) ?? this.#store.client
    if (command === 'connect') this.#connections.set(connection, await connect(this.#store))
    else if (command === 'close') client.close()
    else if (command === 'quit') client.send([{ text: 'quit\r\n', onReply: () => {} }])
    else {
      const keys = step.keys.map((key) => this.#expand(key))
      const reply = await ask(client, this.#encode(step, keys))
      this.#check(step, keys, reply)
      if (command === 'gets') this.#uniques.set(step.keys.join(), reply.hits[0]?.unique)
    }
  }

  #encode(step: Step, keys: readonly string[]): string {
    const unique = step.command === 'cas' ? [this.#uniques.get(step.keys.join())] : []
    const line = [step.command, ...keys, ...step.args, ...unique].join(' ')
    const bytes = valueBytes(step)
    return bytes === undefined ? `${line}\r\n` : `${line}\r\n${'0'.repeat(bytes)}\r\n`
  }

  #check(step: Step, keys: readonly string[], { line, hits }: Reply): void {
    const sizes = keys.map((key) => hits.find((hit) => hit.key === key)?.value.length ?? 'miss')
    const found = line === 'END' ? sizes.join(' ') : line.replace(/^VERSION .*/, 'VERSION')
    if (found === step.reply) return
    const where = `${this.#recording.title} (${this.#store.name}), ${step.command} ${step.keys}`
    throw new Error(`${where}: expected ${step.reply}, but the reply is "${found}"`)
  }

  #expand(key: string): string {
    const [name = '', length] = key.split(':')
    const prefix = name.startsWith('k') ? KEPT_PREFIX : ''
    return `${prefix}${this.#group}:${name}:`.padEnd(Number(length), 'x')
  }
}
