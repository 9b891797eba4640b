/**
 * A UDP endpoint that reaches IPv4 and IPv6 addresses, whichever family it is bound to.
 *
 * - A datagram for a dual-stack name goes to both addresses, unless one of them sent something
 *   recently. Receivers tolerate duplicates, as they must with UDP.
 * - An unbound family gets an outbound socket on an ephemeral port. That socket accepts datagrams
 *   only from previous destinations, so the process is no more exposed than configured.
 */
import dgram from 'node:dgram'
import { performance } from 'node:perf_hooks'
import { bindEachFamily, findAddresses, firstOfEachFamily } from './addresses.ts'
import type { HostAddress } from './host-addresses.ts'
import type { Address, DatagramSocket, OnSendError } from './io.ts'

/** Longer than the one-second interval between reports to a load balancer. */
const RECENT_MS = 1_500
/** Far more than a cluster has members. */
const DESTINATIONS_MAX = 4_096
/** The prefix of an IPv4-mapped address on a dual-stack socket. */
const MAPPED = '::ffff:'

type OnDatagram = (bytes: Buffer, from: Address) => void
type OnSent = (error: Error | null) => void

export class NodeDatagramSocket implements DatagramSocket {
  readonly #onDatagram: OnDatagram
  readonly #onSendError: OnSendError | undefined
  /** By family. A socket that is bound to `::` serves both. */
  readonly #bound = new Map<number, dgram.Socket>()
  #outbound: Promise<dgram.Socket> | null = null
  /** Per destination, when a datagram was last received from it. */
  readonly #receivedMs = new Map<string, number>()
  #isClosed = false

  private constructor(onDatagram: OnDatagram, onSendError: OnSendError | undefined) {
    this.#onDatagram = onDatagram
    this.#onSendError = onSendError
  }

  static async bind(
    local: Address,
    onDatagram: OnDatagram,
    onSendError?: OnSendError,
  ): Promise<DatagramSocket> {
    const self = new NodeDatagramSocket(onDatagram, onSendError)
    await bindEachFamily(local.host, async (address) => {
      const socket = await self.#open(address, local.port, false)
      self.#bound.set(address.family, socket)
      if (socket.address().address === '::') self.#bound.set(4, socket)
      return socket
    })
    return self
  }

  send(bytes: Uint8Array, to: Address): void {
    if (this.#isClosed) return
    findAddresses(to.host, (error, found) => {
      if (this.#isClosed) return
      if (error) return this.#onSendError?.(error, to)
      const targets = this.#choose(found, to.port)
      let failedCount = 0
      const onSent: OnSent = (failure) => {
        if (!failure || ++failedCount < targets.length || this.#isClosed) return
        this.#onSendError?.(failure, to)
      }
      for (const target of targets) this.#sendTo(bytes, target, to.port, onSent)
    })
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    const sockets = new Set(this.#bound.values())
    const outbound = await this.#outbound?.catch(() => null)
    if (outbound) sockets.add(outbound)
    await Promise.all([...sockets].map((one) => new Promise<void>((done) => one.close(done))))
  }

  #choose(found: readonly HostAddress[], port: number): readonly HostAddress[] {
    if (found.length === 1) return found
    const candidates = firstOfEachFamily(found)
    const sinceMs = performance.now() - RECENT_MS
    const recent = candidates.find(({ address }) => {
      return (this.#receivedMs.get(keyOf(address, port)) ?? sinceMs) > sinceMs
    })
    return recent ? [recent] : candidates
  }

  #sendTo(bytes: Uint8Array, to: HostAddress, port: number, onSent: OnSent): void {
    this.#remember(keyOf(to.address, port))
    const sendWith = (socket: dgram.Socket): void => {
      const isMapped = to.family === 4 && socket === this.#bound.get(6)
      try {
        socket.send(bytes, port, isMapped ? MAPPED + to.address : to.address, onSent)
      } catch (error) {
        onSent(error as Error)
      }
    }
    const bound = this.#bound.get(to.family)
    if (bound) sendWith(bound)
    else this.#openOutbound(to.family).then(sendWith, onSent)
  }

  #remember(key: string): void {
    if (this.#receivedMs.has(key)) return
    const [oldest = ''] = this.#receivedMs.keys()
    if (this.#receivedMs.size >= DESTINATIONS_MAX) this.#receivedMs.delete(oldest)
    this.#receivedMs.set(key, Number.NEGATIVE_INFINITY)
  }

  #openOutbound(family: number): Promise<dgram.Socket> {
    const address = family === 4 ? '0.0.0.0' : '::'
    this.#outbound ??= this.#open({ address, family }, 0, true).catch((error) => {
      this.#outbound = null // the next datagram tries again
      throw error
    })
    return this.#outbound
  }

  #open(local: HostAddress, port: number, isOutbound: boolean): Promise<dgram.Socket> {
    const socket = dgram.createSocket({
      type: local.family === 4 ? 'udp4' : 'udp6',
      // Destinations are already resolved. Node's own lookup would delay each datagram by a tick.
      lookup: (address, _family, callback) => callback(null, address, local.family),
    })
    socket.on('message', (bytes, sender) => {
      const { address } = sender
      const isMapped = address.startsWith(MAPPED)
      const from = { host: isMapped ? address.slice(MAPPED.length) : address, port: sender.port }
      const key = keyOf(from.host, from.port)
      if (this.#receivedMs.has(key)) this.#receivedMs.set(key, performance.now())
      else if (isOutbound) return
      this.#onDatagram(bytes, from)
    })
    return new Promise((resolve, reject) => {
      const onError = (error: Error): void => {
        socket.close()
        reject(error)
      }
      socket.once('error', onError).bind(port, local.address, () => {
        // Later errors are receive errors, which only mean a lost datagram.
        resolve(socket.off('error', onError).on('error', () => {}))
      })
    })
  }
}

function keyOf(address: string, port: number): string {
  return `${address} ${port}`
}
