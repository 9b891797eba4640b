/**
 * The sockets that a service manager holds for a server that has not started yet. Clients wait in
 * their backlog, until either the server listens or `refuse` answers them with an error.
 */
import type { Listener, Network, ServerTls, Stream, Timers } from '../../io/io.ts'
import { type ListenPoint, listenerText } from '../../io/listen-points.ts'
import { RefusedStreams } from '../../io/refused-streams.ts'
import { CANNOT_START } from '../../protocol/memcached/error-replies.ts'

/** Clients limit the length of the reply to their first request. */
const REASON_BYTES_MAX = 900

type OnStream = (stream: Stream) => void

export class HeldSockets {
  /** Set it before `refuse`, to the value with which the server will listen. */
  tls: ServerTls | undefined
  /** The server listens through this network, and so takes the sockets over. */
  readonly network: Network
  readonly #plain: Network
  readonly #points: readonly ListenPoint[]
  readonly #refused: RefusedStreams
  /** Both by `listenerText`. */
  readonly #listeners = new Map<string, Promise<Listener>>()
  readonly #serverHandlers = new Map<string, OnStream>()
  #reply = ''
  #isWithheld = false

  constructor(network: Network, timers: Timers, points: readonly ListenPoint[]) {
    this.#plain = network
    this.#points = points
    this.#refused = new RefusedStreams(timers)
    this.network = {
      ...network,
      listen: (local, onStream, ...rest) =>
        this.#takeOver(local, onStream) ?? network.listen(local, onStream, ...rest),
      listenAtFile: (local, onStream, ...rest) =>
        this.#takeOver(local.path, onStream) ?? network.listenAtFile(local, onStream, ...rest),
    }
  }

  /** Whether the server has begun to accept the clients. */
  get areTakenOver(): boolean {
    return this.#points.some((point) => this.#serverHandlers.has(listenerText(point)))
  }

  /** The start has failed, so whatever remains of the server must get no client. */
  withhold(): void {
    this.#isWithheld = true
  }

  /** Answers waiting and new clients until the server listens. @param why One line. */
  async refuse(why: string): Promise<void> {
    if (this.areTakenOver) return
    this.#reply = `${CANNOT_START}: ${Buffer.from(why).toString('latin1', 0, REASON_BYTES_MAX)}\r\n`
    for (const point of this.#points) {
      const name = listenerText(point)
      if (!this.#listeners.has(name)) this.#listeners.set(name, this.#listen(point))
    }
    await Promise.all(this.#listeners.values())
  }

  #listen(point: ListenPoint): Promise<Listener> {
    const name = listenerText(point)
    const onStream: OnStream = (stream) => {
      const serve = this.#serverHandlers.get(name)
      if (serve) serve(stream)
      else this.#refused.refuse(stream, this.#reply)
    }
    // The mode has no effect, because the service manager has created the file.
    return typeof point === 'string'
      ? this.#plain.listenAtFile({ path: point, mode: 0 }, onStream, true)
      : this.#plain.listen(point, onStream, true, this.tls)
  }

  #takeOver(point: ListenPoint, onStream: OnStream): Promise<Listener> | undefined {
    const name = listenerText(point)
    if (!this.#isWithheld) this.#serverHandlers.set(name, onStream)
    return this.#listeners.get(name)
  }
}
