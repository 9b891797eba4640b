/**
 * Passes client connections to another process through socket pairs, with SCM_RIGHTS (unix(7)).
 *
 * A connection stays open while it is queued, so the sender may exit before the receiver starts. If the
 * receiving end closes, so do its connections. The kernel's buffer limits a queue, so there are several.
 *
 * Node.js's own channels wait for a reply to each descriptor, so this uses the handles below them. Those
 * are no public API: if they change, these functions throw, and a restart closes its connections.
 */
import net from 'node:net'
import type { DetachedStream } from './io.ts'

/** A socket buffer of 128 KiB holds from 135 to 170 records, depending on the kernel. */
export const QUEUE_LENGTH = 128
/**
 * A record is the path of the client's Unix socket, or nothing, padded with zeros. Its size is fixed,
 * because an upgrade passes records from an earlier release to this one.
 */
const RECORD_BYTES = 108
const UNIX = 'unix:'

interface PipeHandle {
  readonly fd: number
  pendingHandle?: object | undefined
  open(fd: number): number
  readStart(): number
  readStop(): number
  writeLatin1String(request: object, text: string, handle: unknown): number
}

interface Bindings {
  binding(name: 'pipe_wrap'): { Pipe: new (type: number) => PipeHandle; constants: { IPC: number } }
  binding(name: 'stream_wrap'): { WriteWrap: new () => object }
}

const internals = process as unknown as Bindings

function openPipe(fd: number): PipeHandle {
  const { Pipe, constants } = internals.binding('pipe_wrap')
  const pipe = new Pipe(constants.IPC)
  const status = pipe.open(fd)
  if (status !== 0) throw new Error(`descriptor ${fd} cannot pass connections (error ${status})`)
  return pipe
}

/** The sending ends of some queues. They close when the process exits. */
export class QueueWriter {
  readonly #pipes: readonly PipeHandle[]

  /** @param sockets This process's ends of the socket pairs, as `net.Socket`. Nothing else may use them. */
  constructor(sockets: readonly unknown[]) {
    this.#pipes = sockets.map((socket) => {
      const { _handle: handle } = socket as { readonly _handle: PipeHandle }
      handle.readStop()
      handle.readStart = () => 0
      return openPipe(handle.fd)
    })
  }

  /**
   * The receiver reads all queues in turn, so it gets the first streams first. Does not wait.
   * @returns how many streams were queued.
   */
  send(streams: readonly DetachedStream[]): number {
    const { WriteWrap } = internals.binding('stream_wrap')
    const pipes = this.#pipes
    let count = 0
    for (const { handle, remote } of streams.slice(0, QUEUE_LENGTH * pipes.length)) {
      if (!handle) continue
      const path = remote.host.startsWith(UNIX) ? remote.host.slice(UNIX.length) : ''
      const record = Buffer.from(path).toString('latin1').padEnd(RECORD_BYTES, '\0')
      const request = Object.assign(new WriteWrap(), { oncomplete: () => {} })
      if (pipes[count % pipes.length]?.writeLatin1String(request, record, handle) === 0) count++
    }
    return count
  }
}

/**
 * Takes one connection from a queue in each iteration of the event loop, so that idle connections delay
 * no request. @returns the queue, which closes at its end. Destroying it leaves the rest queued.
 */
export function readQueue(
  fd: number,
  onConnection: (handle: object, path: string | undefined) => void,
): net.Socket {
  const pipe = openPipe(fd)
  const buffer = Buffer.alloc(RECORD_BYTES)
  const callback = (): boolean => {
    const { pendingHandle } = pipe
    pipe.pendingHandle = undefined
    if (pendingHandle) onConnection(pendingHandle, buffer.toString().split('\0', 1)[0] || undefined)
    setImmediate(() => queue.destroyed || queue.resume())
    return false
  }
  const options = { handle: pipe, writable: false, onread: { buffer, callback } }
  const queue = new net.Socket(options as unknown as net.SocketConstructorOpts)
  return queue.on('error', () => {})
}
