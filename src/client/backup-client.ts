/** Fetches a backup from a server: sends one line over a TCP connection, and receives the file. */

import { type Address, addressText, type Io, type Timer, TlsError } from '../io/io.ts'
import { DENIED } from '../protocol/memcached/replies.ts'
import { deniedBy, LoginError } from './login.ts'

/** How long to connect and log in: as long as other requests to a server may take. */
const CONNECT_MS = 3_000
/** How long the first byte may take: the server writes the whole file before it sends any of it. */
const PREPARE_MS = 10 * 60_000
const STALL_MS = 30_000
const LINE_BYTES_MAX = 1_024
const END = Buffer.from('\r\nEND\r\n')

export interface BackupSink {
  /** Called first, with the length of the file. */
  begin(bytes: number): void
  /** Takes the next piece. The next call comes only after the promise has resolved. */
  write(piece: Buffer): Promise<void>
}

/**
 * @param io Its streams log in, and are open when the server has accepted the client.
 * @throws Error with a message of one line; a LoginError if the server did not accept the client.
 * The sink then has only a part of the file.
 */
export function fetchBackup(io: Io, address: Address, sink: BackupSink): Promise<void> {
  return new Promise((resolve, reject) => {
    const where = `server ${addressText(address)}`
    let head: Buffer | null = Buffer.alloc(0)
    /** How many bytes of the file are still to come. */
    let left = 0
    let tail = Buffer.alloc(0)
    let work: Promise<void> = Promise.resolve()
    let isOver = false
    let timer: Timer

    const end = (finish: () => void) => {
      if (isOver) return
      isOver = true
      timer.cancel()
      stream.destroy()
      // Wait for the write that is under way: afterwards the caller may use the sink.
      void work.catch(() => {}).then(finish)
    }
    const fail = (why: string) => end(() => reject(new Error(`${where}: ${why}`)))
    const arm = (ms: number) => {
      timer?.cancel()
      timer = io.timers.after(ms, () => fail(`no data received for ${ms / 1_000} s`))
    }

    const takeHead = (chunk: Buffer) => {
      const bytes = Buffer.concat([head ?? chunk, chunk])
      head = bytes
      const lineEnd = bytes.indexOf('\r\n')
      if (lineEnd === -1) {
        if (bytes.length > LINE_BYTES_MAX) fail('it does not speak this protocol')
        return
      }
      const line = bytes.toString('latin1', 0, lineEnd)
      if (line.startsWith(DENIED)) return end(() => reject(deniedBy(where, line)))
      const length = /^BACKUP (\d+)$/.exec(line)?.[1]
      if (length === undefined) {
        return fail(line === 'ERROR' ? 'it makes no backups' : line.replace(/^SERVER_ERROR /, ''))
      }
      head = null
      left = Number(length)
      sink.begin(left)
      takeFile(bytes.subarray(lineEnd + 2))
    }
    const takeFile = (chunk: Buffer) => {
      const piece = chunk.subarray(0, left)
      left -= piece.length
      tail = Buffer.concat([tail, chunk.subarray(piece.length)])
      if (tail.length >= END.length && !tail.equals(END)) return fail('it sent more than it said')
      stream.pause()
      timer.cancel()
      const isWhole = tail.length === END.length
      work = sink.write(piece).then(() => {
        if (isWhole) return end(resolve)
        if (isOver) return
        arm(STALL_MS)
        stream.resume()
      })
      work.catch((error) => end(() => reject(error)))
    }

    const stream = io.network.connect(address, {
      onOpen() {
        if (!isOver) arm(PREPARE_MS)
      },
      onData(chunk) {
        if (isOver) return
        if (head) takeHead(chunk)
        else takeFile(chunk)
      },
      onEnd: () =>
        void work.catch(() => {}).then(() => fail('it closed the connection before the end')),
      onClose: (error) => {
        if (error instanceof LoginError) {
          const refusal = new LoginError(`${where}: ${error.message}`, error.isFinal)
          return end(() => reject(refusal))
        }
        if (error instanceof TlsError) return fail(error.message)
        const code = error && 'code' in error ? ` (${error.code})` : ''
        const why = head?.length === 0 ? "can't be reached" : 'the connection was lost'
        void work.catch(() => {}).then(() => fail(`${why}${code}`))
      },
    })
    arm(CONNECT_MS)
    stream.write('backup\r\n')
  })
}
