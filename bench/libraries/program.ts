/** Handle to a forked library load generator (load.ts). */
import { type ChildProcess, fork } from 'node:child_process'
import { join } from 'node:path'
import type { LibraryJob, LibraryMessage, LibraryResult } from './library.ts'

const PROGRAM = join(import.meta.dirname, 'load.js')

export class LibraryProgram {
  readonly #child: ChildProcess
  readonly #what: string

  private constructor(job: LibraryJob) {
    this.#what = `${job.library}, ${job.work}`
    this.#child = fork(PROGRAM)
    this.#child.send(job)
  }

  /** Resolves after the warm-up. @throws if the process fails. */
  static async start(job: LibraryJob): Promise<LibraryProgram> {
    const program = new LibraryProgram(job)
    await program.#nextMessage()
    return program
  }

  async measure(): Promise<LibraryResult> {
    const reply = this.#nextMessage()
    this.#child.send('measure')
    const message = await reply
    if (message.type !== 'result') throw new Error(`${this.#what}: no result`)
    return message.result
  }

  end(): void {
    if (this.#child.connected) this.#child.disconnect()
  }

  #nextMessage(): Promise<LibraryMessage> {
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null) => fail(`ended early (${code})`)
      const fail = (why: string) => {
        this.end()
        reject(new Error(`${this.#what}: ${why}`))
      }
      this.#child.once('exit', onExit)
      this.#child.once('message', (message: LibraryMessage) => {
        this.#child.off('exit', onExit)
        if (message.type === 'failed') fail(message.why)
        else resolve(message)
      })
    })
  }
}
