/** An append-only log file that is rotated to `PATH.1` when it is too large. */
import fs from 'node:fs'
import { MIB } from '../../../src/protocol/bytes.ts'
import { destinationOf, isStream } from '../../lib/destination.ts'

const BYTES_MAX = 10 * MIB

export class LogFile {
  readonly #path: string
  readonly #bytesMax: number
  /** The open file; null while it can't be opened. */
  #file: { readonly fd: number; bytes: number } | null = null

  constructor(path: string, bytesMax = BYTES_MAX) {
    this.#path = path
    this.#bytesMax = bytesMax
  }

  write(text: string): void {
    try {
      this.#file ??= this.#open()
      if (this.#file.bytes >= this.#bytesMax) this.#file = this.#begin(this.#file.fd)
      this.#file.bytes += fs.writeSync(this.#file.fd, text)
    } catch {
      // A failure to log is no reason to stop. This text is dropped, and the next write retries.
    }
  }

  #open() {
    const fd = fs.openSync(this.#path, 'a')
    return { fd, bytes: fs.fstatSync(fd).size }
  }

  #begin(fullFd: number) {
    const older = `${this.#path}.1`
    // A pipe or a device is neither moved nor replaced.
    if ([this.#path, older].some((path) => isStream(destinationOf(path))))
      return { fd: fullFd, bytes: 0 }
    this.#file = null // if something fails here, the next line opens the file again
    fs.closeSync(fullFd)
    fs.renameSync(this.#path, older)
    return this.#open()
  }
}
