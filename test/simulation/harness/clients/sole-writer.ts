/**
 * Sends random pipelines between faults, for keys that nobody else writes. Nothing may then fail or be
 * evicted, so the result is known even if the client asks for no replies, or leaves before them.
 */
import { fail } from '../checks/invariants.ts'
import type { Process, ServerProcess } from '../clusters/processes.ts'
import type { Scenario, TimedClient } from '../clusters/with-proxy.ts'
import { type Operation, predict } from '../linearizability/model.ts'
import { requestOf } from './traffic.ts'

const STYLES = ['noreply', 'closed', 'numbered', 'noreply sets'] as const
type Style = (typeof STYLES)[number]

export class SoleWriter {
  readonly #scenario: Scenario
  readonly #values = new Map<string, string | null>()
  #count = 0

  constructor(scenario: Scenario) {
    this.#scenario = scenario
  }

  async check(target: Process): Promise<void> {
    const { cluster, connect, process: proxy } = this.#scenario
    const { world } = cluster
    const style = world.pick(target === proxy ? STYLES.slice(0, 2) : STYLES)
    const keys = ['session:', 'page:', 'page:'].map((prefix) => `${prefix}own${this.#count++}`)
    const [writer, reader] = [connect(target), connect(target)]
    // A write that succeeds shows that the target has recovered from the last fault.
    const isReady = (await reader.ask('set session:ready 0 0 0\r\n\r\n')) === 'STORED\r\n'
    if (isReady) {
      const sent = await this.#send(writer, style, keys)
      if (style === 'noreply sets')
        await reader.ask(this.#apply(world.pick(keys), { kind: 'delete' }))
      for (const key of world.shuffle(keys)) {
        const reply = await reader.ask(`mg ${key} v\r\nmn\r\n`, 'MN\r\n')
        const value = this.#values.get(key)
        if (reply.startsWith(value ? `VA ${value.length}\r\n${value}\r\n` : 'EN')) continue
        fail(
          'received writes take effect',
          JSON.stringify({ style, at: target.host.name, key, reply, sent }),
        )
      }
    }
    writer.stream.destroy()
    reader.stream.destroy()
  }

  /**
   * An acknowledged write stays ahead of the noreply writes that arrived before it, during a fault.
   * @param earlier Returns those writes.
   */
  async checkOrder(
    target: Process,
    prefix: string,
    earlier: (key: string) => string,
    fault: { begin(): void; end(): Promise<void> },
  ): Promise<void> {
    const { cluster, connect } = this.#scenario
    const { world } = cluster
    const key = `${prefix}own${this.#count++}`
    const [first, second] = [connect(target), connect(target)]
    await Promise.all([first.ask('mn\r\n'), second.ask('mn\r\n')])
    fault.begin()
    first.send(earlier(key))
    await world.runFor(2_000, () => first.stream.bufferedBytes === 0)
    await world.runFor(world.between(5, 50))
    second.send(this.#apply(key, { kind: 'set', value: 'later' }))
    await fault.end()
    if ((await second.reply()) === 'STORED\r\n') {
      await world.runFor(1_000)
      const reply = await second.ask(`mg ${key} v\r\nmn\r\n`, 'MN\r\n')
      if (!/^(VA 5\r\nlater|SERVER_ERROR)/.test(reply))
        fail('no noreply write undoes a later write', JSON.stringify({ key, reply }))
    }
    first.stream.destroy()
    second.stream.destroy()
  }

  /** A read sees the write before it, although that write shares its log entry with a fill of the key. */
  async checkReadAfterFill(leader: ServerProcess): Promise<void> {
    const { cluster, connect } = this.#scenario
    const key = `page:own${this.#count++}`
    const client = connect(leader)
    client.send(this.#apply(key, { kind: 'set', value: 'filled' }))
    if (cluster.world.chance(0.5)) await client.reply()
    const reply = await client.ask(`delete ${key}\r\nget ${key}\r\nmn\r\n`, 'MN\r\n')
    if (reply.includes('DELETED\r\nVALUE'))
      fail('no old value returns', JSON.stringify({ key, reply }))
    client.stream.destroy()
  }

  /** A write takes effect although its client leaves, and its server then stops. */
  async checkShutdown(target: ServerProcess, other: ServerProcess): Promise<void> {
    const { cluster, connect } = this.#scenario
    const { world } = cluster
    const key = `session:own${this.#count++}`
    const writer = connect(target)
    if ((await writer.ask(`get ${key}\r\n`)) !== 'END\r\n') return
    writer.send(this.#apply(key, { kind: 'set', value: 'last' }))
    await world.runFor(2_000, () => writer.stream.bufferedBytes === 0)
    await world.runFor(world.between(5, 10))
    writer.stream.destroy()
    await world.runFor(world.between(0, 10))
    target.stopCleanly(50)
    await world.runFor(2_000)
    const reply = await connect(other).ask(`mg ${key} v\r\nmn\r\n`, 'MN\r\n')
    if (reply.startsWith('EN')) fail('a shutdown completes the received writes', key)
  }

  async #send(writer: TimedClient, style: Style, keys: readonly string[]): Promise<string> {
    const { world } = this.#scenario.cluster
    const session = style === 'numbered' && (await writer.ask('session\r\n')).split(/\s/)[1]
    const sent = Array.from({ length: world.integer(1, 8) }, (_, at) => {
      const request = this.#apply(world.pick(keys), this.#draw(style))
      if (session) return `once ${session} ${at + 1} 0${at > 0 ? ` after ${at}` : ''}\r\n${request}`
      if (style !== 'closed') return request.replace('\r\n', ' noreply\r\n')
      // `stats` waits for the earlier replies, and the later requests wait with it.
      return world.chance(0.3) ? `stats\r\n${request}` : request
    }).join('')
    if (session) await writer.ask(`${sent}mn\r\n`, 'MN\r\n')
    else writer.send(sent)
    await world.runFor(2_000, () => writer.stream.bufferedBytes === 0)
    if (style === 'closed') {
      writer.stream.destroy()
      await world.runFor(600)
    }
    return sent
  }

  #draw(style: Style): Operation {
    const value = `v${this.#count++}`
    const operations: Operation[] = [{ kind: 'set', value }]
    if (style !== 'noreply sets') operations.push({ kind: 'add', value }, { kind: 'delete' })
    // These can hold the connection up.
    if (style === 'closed') operations.push({ kind: 'get' }, { kind: 'ms', mode: 'E', value })
    return this.#scenario.cluster.world.pick(operations)
  }

  /** Notes the operation's effect. @returns its request. */
  #apply(key: string, operation: Operation): string {
    this.#values.set(key, predict(this.#values.get(key) ?? null, operation).value)
    return requestOf({ key, operation })
  }
}
