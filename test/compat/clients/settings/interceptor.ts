/** Stands between clients and a server on loopback, and can pause or fail requests. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'

export class Interceptor {
  /** While this is true, each request resets its connection. */
  isFailing = false
  /** Everything that clients have sent. */
  received = ''
  #resumed: Promise<void> = Promise.resolve()
  #port = 0
  readonly #listener = createServer()

  constructor(serverPort: number) {
    this.#listener.on('connection', (client) => this.#join(client, connect(serverPort)))
  }

  /** After `close`, it listens on the same port again. */
  async listen(): Promise<number> {
    await once(this.#listener.listen(this.#port, '127.0.0.1'), 'listening')
    this.#port = (this.#listener.address() as AddressInfo).port
    return this.#port
  }

  pause(ms: number): void {
    this.#resumed = delay(ms)
  }

  close(): void {
    this.#listener.close()
  }

  #join(client: Socket, server: Socket): void {
    for (const socket of [client, server]) socket.on('error', () => {})
    client.on('close', () => server.destroy())
    client.on('data', (chunk) => {
      this.received += chunk
      if (this.isFailing) client.resetAndDestroy()
      else void this.#resumed.then(() => server.write(chunk))
    })
    server.pipe(client)
  }
}
