/**
 * Fetches a backup from a server: sends one line over a TCP connection, and receives the file.
 *
 * The server sends nothing while it writes the file. Probes on other connections then distinguish a
 * busy server from an unresponsive server.
 */

import { type Address, addressText, type Io, type Stream, type Timer, TlsError } from '../io/io.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { WRONG_PROTOCOL } from '../protocol/words.ts'
import { exchange } from './exchange.ts'
import { FailedStartError } from './failed-start.ts'
import { deniedBy, LoginError } from './login.ts'

/** Timeout for connecting and logging in; the same as for other requests to a server. */
const CONNECT_MS = 3_000
/** Timeout for the first byte: the server writes the whole file before sending any of it. */
const PREPARE_MS = 10 * 60_000
/** Timeout for any sign of life: data, or the reply to a probe. */
const STALL_MS = 30_000
/** A server counts as silent after this long without a sign of life. */
const SILENT_MS = 5_000
/** It also counts as silent if it only answers probes for this long, because its disk may hang. */
const OVERDUE_MS = 15_000
const PROBE_INTERVAL_MS = 2_000
const LINE_BYTES_MAX = 1_024
const END = Buffer.from('\r\nEND\r\n')

const REQUESTS = {
  backup: 'backup\r\n',
  /** The same items, under another name in the server's audit trail. */
  export: 'backup export\r\n',
  /** In cache mode, only the kept items, and the possible sessions of a store that persists them. */
  kept: 'backup kept\r\n',
} as const

export type Purpose = keyof typeof REQUESTS

export interface BackupSink {
  /** Called first, with the length of the file. */
  begin(bytes: number): void
  /** Receives the next chunk. Not called again until the promise resolves. */
  write(chunk: Buffer): Promise<void>
}

export interface FetchEvents {
  /** Cancels the request. */
  readonly signal: AbortSignal
  /** Called before the sink receives a chunk. */
  onData(): void
  /** The server is silent. The request continues. */
  onSilent(): void
}

/**
 * @param io Its streams log in, and open once the server has accepted the client.
 * @throws Error with a one-line message, or LoginError if the server rejected the client. The sink
 * then holds only part of the file.
 */
export function fetchBackup(
  io: Io,
  address: Address,
  sink: BackupSink,
  purpose: Purpose = 'backup',
  events?: FetchEvents,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const where = `server ${addressText(address)}`
    let isConnected = false
    /** Bytes of the file not yet received. */
    let left = 0
    let tail = Buffer.alloc(0)
    let work: Promise<void> = Promise.resolve()
    let isOver = false
    /** Timers that each sign of life restarts. */
    let liveness: Timer[] = []
    /** Timers and probes that run until the file begins. */
    let preparation: Timer[] = []

    const end = (finish: () => void) => {
      if (isOver) return
      isOver = true
      cancelAll(liveness)
      cancelAll(preparation)
      events?.signal.removeEventListener('abort', onAbort)
      stream.destroy()
      // Wait for the write in flight, so that the caller can then use the sink safely.
      void work.catch(() => {}).then(finish)
    }
    const fail = (why: string) => end(() => reject(new Error(`${where}: ${why}`)))
    const onAbort = (): void => fail('the request was cancelled')
    const failAfter = (ms: number): Timer =>
      io.timers.after(ms, () => fail(`no data received for ${ms / 1_000} s`))
    const silentAfter = (ms: number): Timer => io.timers.after(ms, () => events?.onSilent())
    const onAlive = (): void => {
      cancelAll(liveness)
      liveness = [failAfter(STALL_MS), silentAfter(SILENT_MS)]
    }

    const onHead = (line: string | null): void => {
      if (isOver) return
      if (line === null) return fail(`it ${WRONG_PROTOCOL}`)
      const error = errorReplyOf(line)
      if (error?.kind === 'denied') return end(() => reject(deniedBy(where, line)))
      const length = /^BACKUP (\d+)$/.exec(line)?.[1]
      if (error?.kind === 'unknownCommand') return fail('it does not support backups')
      if (length === undefined) return fail(error?.message ?? line)
      cancelAll(preparation)
      left = Number(length)
      sink.begin(left)
      events?.onData()
      onAlive()
    }
    const onFileData = (chunk: Buffer) => {
      const data = chunk.subarray(0, left)
      left -= data.length
      tail = Buffer.concat([tail, chunk.subarray(data.length)])
      if (tail.length >= END.length && !tail.equals(END))
        return fail('it sent more data than it announced')
      stream.pause()
      cancelAll(liveness)
      events?.onData()
      const isComplete = tail.length === END.length
      work = sink.write(data).then(() => {
        if (isComplete) return end(resolve)
        if (isOver) return
        onAlive()
        stream.resume()
      })
      work.catch((error) => end(() => reject(error)))
    }

    const options = {
      request: REQUESTS[purpose],
      terminator: /\r\n/,
      replyBytesMax: LINE_BYTES_MAX,
      onConnected() {
        if (isOver) return
        isConnected = true
        onAlive()
        preparation = [failAfter(PREPARE_MS), silentAfter(OVERDUE_MS), probe(io, address, onAlive)]
      },
      onReply: (line: string | null) => void onHead(line),
    }
    const stream = exchange(io, address, options, {
      onData(chunk) {
        if (!isOver) onFileData(chunk)
      },
      onEnd: () =>
        void work.catch(() => {}).then(() => fail('it closed the connection before the end')),
      onClose: (error) => {
        if (error instanceof LoginError) {
          const refusal = new LoginError(`${where}: ${error.message}`, error.isFinal)
          return end(() => reject(refusal))
        }
        if (error instanceof FailedStartError) return end(() => reject(error))
        if (error instanceof TlsError) return fail(error.message)
        const code = error && 'code' in error ? ` (${error.code})` : ''
        const why = isConnected ? 'the connection was lost' : "can't be reached"
        void work.catch(() => {}).then(() => fail(`${why}${code}`))
      },
    })
    liveness = [failAfter(CONNECT_MS)]
    events?.signal.addEventListener('abort', onAbort)
  })
}

function cancelAll(timers: readonly Timer[]): void {
  for (const timer of timers) timer.cancel()
}

/** Connects to a server repeatedly until cancelled. A rejected login is an answer too. */
function probe(io: Io, address: Address, onAnswer: () => void): Timer {
  let stream: Stream | null = null
  let timer = io.timers.after(PROBE_INTERVAL_MS, connect)

  function connect(): void {
    const finish = (isAnswered: boolean): void => {
      if (stream !== own) return
      stream = null
      own.destroy()
      timer = io.timers.after(PROBE_INTERVAL_MS, connect)
      if (isAnswered) onAnswer()
    }
    const own: Stream = io.network.connect(address, {
      onOpen: () => finish(true),
      onData: () => {},
      onEnd: () => finish(false),
      onClose: (error) => finish(error instanceof LoginError),
    })
    stream = own
  }

  return {
    cancel() {
      const last = stream
      stream = null
      timer.cancel()
      last?.destroy()
    },
  }
}
