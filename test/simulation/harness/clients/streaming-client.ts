/**
 * A client that keeps sending on one connection without waiting for replies. It appends numbered
 * pieces to its own keys, so each read shows whether every write took effect once and in order.
 */
import type { Io, Stream } from '../../../../src/io/io.ts'
import type { Invariant } from '../checks/names.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { SmallCluster } from '../clusters/small-cluster.ts'
import { ReplyReader, type WireReply } from '../codecs/replies.ts'
import { Host } from '../environment/host.ts'

export interface StreamingOptions {
  /** Whether other clients send `flush_all`. */
  readonly mayVanish: boolean
  /** Whether all keys are in one shard, so that CAS uniques show the order of writes across keys. */
  readonly isOneShard: boolean
  readonly onWrong: (checker: Invariant, what: string) => void
}

interface Key {
  readonly name: string
  readonly stored: number[]
  /** Pieces whose outcome is unknown. They may appear anywhere, but only once. */
  readonly unknown: Set<number>
}

type Request = { readonly key: Key; readonly piece: number } | { readonly keys: readonly Key[] }

const PENDING_MAX = 200

export class StreamingClient {
  /** The error replies, and `closed` for each lost connection. */
  readonly errors: string[] = []
  replyCount = 0
  isStopped = false
  readonly #cluster: SmallCluster
  readonly #io: Io
  readonly #options: StreamingOptions
  readonly #keys: readonly Key[]
  readonly #pauseMs: number
  readonly #readRatio: number
  #stream: Stream | null = null
  #pending: Request[] = []
  #pieceCount = 0
  #lastUnique = 0

  constructor(cluster: SmallCluster, name: string, options: StreamingOptions) {
    const { world, network } = cluster
    this.#cluster = cluster
    this.#io = new Host(world, network, name).boot()
    this.#options = options
    this.#keys = Array.from({ length: world.pick([1, 3, 8]) }, (_, at) => {
      return { name: `${name}-${at}`, stored: [], unknown: new Set() }
    })
    this.#pauseMs = world.pick([100, 400])
    this.#readRatio = world.pick([0.01, 0.3])
    this.#next()
  }

  get isIdle(): boolean {
    return this.#pending.length === 0
  }

  readAll(): void {
    this.#send({ keys: this.#keys })
  }

  #next(): void {
    const { world } = this.#cluster
    if (this.isStopped) return
    const count = this.#pending.length < PENDING_MAX ? world.pick([1, 1, 2, 6]) : 0
    for (let sent = 0; sent < count; sent++) {
      const key = world.pick(this.#keys)
      if (!world.chance(this.#readRatio)) this.#send({ key, piece: ++this.#pieceCount })
      else this.#send({ keys: world.chance(0.5) ? [key] : this.#keys })
    }
    world.after(world.between(0, this.#pauseMs), () => this.#next())
  }

  #send(request: Request): void {
    this.#pending.push(request)
    this.#stream ??= this.#connect()
    if ('keys' in request)
      this.#stream.write(`get ${request.keys.map(({ name }) => name).join(' ')}\r\n`)
    else {
      const text = `${request.piece},`
      this.#stream.write(`ms ${request.key.name} ${text.length} MA N0 c\r\n${text}\r\n`)
    }
  }

  #connect(): Stream {
    const replies = new ReplyReader()
    const onLost = () => {
      if (this.#stream !== stream) return
      this.#stream = null
      stream.destroy()
      this.errors.push('closed')
      for (const request of this.#pending.splice(0)) {
        if ('piece' in request) request.key.unknown.add(request.piece)
      }
    }
    const onData = (chunk: Buffer) => {
      replies.push(chunk)
      for (let reply = replies.next(); reply; reply = replies.next()) this.#take(reply)
    }
    const handler = { onData, onEnd: onLost, onClose: onLost }
    const stream: Stream = this.#io.network.connect({ host: 'proxy', port: CLIENT_PORT }, handler)
    return stream
  }

  #take({ line, hits }: WireReply): void {
    const request = this.#pending.shift()
    const { onWrong, isOneShard } = this.#options
    this.replyCount++
    if (!request) return onWrong('every reply is one of memcached to its request', line)
    if (line.startsWith('SERVER_ERROR ')) {
      this.errors.push(line)
      if ('piece' in request && line.includes('unknown')) request.key.unknown.add(request.piece)
    } else if ('keys' in request && line === 'END') {
      for (const key of request.keys) {
        this.#checkValue(key, hits.find((hit) => hit.key === key.name)?.value ?? '')
      }
    } else if ('piece' in request && line.startsWith('HD c')) {
      request.key.stored.push(request.piece)
      const unique = Number(line.slice('HD c'.length))
      if (isOneShard && unique <= this.#lastUnique) {
        onWrong('writes take effect in order', `piece ${request.piece} of ${request.key.name}`)
      }
      this.#lastUnique = unique
    } else onWrong('every reply is one of memcached to its request', line)
  }

  #checkValue({ name, stored, unknown }: Key, value: string): void {
    const { mayVanish, onWrong } = this.#options
    const pieces = value.split(',').slice(0, -1).map(Number)
    if (new Set(pieces).size < pieces.length) {
      return onWrong('a write takes effect once', `${name} ends with ${pieces.slice(-30)}`)
    }
    const known = pieces.filter((piece) => !unknown.has(piece))
    const expected = mayVanish ? stored.slice(Math.max(0, stored.length - known.length)) : stored
    if (known.join() === expected.join()) return
    const from = Math.max(
      0,
      known.findIndex((piece, at) => piece !== expected[at]),
    )
    const [got, wanted] = [known, expected].map((list) => list.slice(from, from + 20))
    onWrong('requests take effect in order', `${name} has ${got}, not ${wanted}`)
  }
}
