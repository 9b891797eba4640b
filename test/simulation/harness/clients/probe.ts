/** Writes and reads through one server until it has answered both. */
import { CLIENT_PORT } from '../clusters/processes.ts'
import { Host } from '../environment/host.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

export class Probe {
  isDone = false
  readonly #world: World
  readonly #server: () => Host
  readonly #io: ReturnType<Host['boot']>
  readonly #timeoutMs: number
  #lastReply = ''

  constructor(
    world: World,
    network: SimNetwork,
    name: string,
    server: () => Host,
    timeoutMs: number,
  ) {
    this.#timeoutMs = timeoutMs
    this.#world = world
    this.#server = server
    this.#io = new Host(world, network, name).boot()
    this.#try()
  }

  describe(): string {
    return `${this.#server().name} answers ${JSON.stringify(this.#lastReply)}`
  }

  #try(): void {
    if (this.isDone) return
    const { name } = this.#server()
    const key = `probe-${name}`
    const value = `${this.#world.nowMs}`
    let text = ''
    const stream = this.#io.network.connect(
      { host: name, port: CLIENT_PORT },
      {
        onData: (chunk) => {
          text += chunk.toString()
          this.#lastReply = text
          const expected = `STORED\r\nVALUE ${key} 0 ${value.length}\r\n${value}\r\nEND\r\n`
          if (text === expected) this.isDone = true
        },
        onEnd: () => {},
        onClose: (error) => {
          if (error) this.#lastReply = error.message
        },
      },
    )
    stream.write(`set ${key} 0 0 ${value.length}\r\n${value}\r\nget ${key}\r\n`)
    this.#world.after(this.#timeoutMs, () => {
      stream.destroy()
      this.#try()
    })
  }
}
