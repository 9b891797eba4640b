/** One takeover or undo: its dialogue, its temporary files, and the cleanup after any outcome. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { explain } from '../../../src/admin/explain.ts'
import { printableMessage } from '../../../src/protocol/printable.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { onStopSignal } from '../../lib/signals.ts'
import { reload } from './systemd.ts'

/** In memory, so that a full disk or a power failure leaves nothing behind. */
export const WORK_DIRECTORY = '/run/raftcached-takeover'
const RUNTIME_UNITS = '/run/systemd/system'
/** Marks the drop-ins of a takeover. It sorts last, so that they override others. */
export const DROP_IN = 'zz-raftcached-takeover.conf'

export function say(text: string): void {
  process.stdout.write(`${printableMessage(text)}\n`)
}

export class Takeover {
  readonly #controller = new AbortController()
  readonly #cleanups: (() => unknown)[] = []
  readonly #isConfirmed: boolean

  private constructor(isConfirmed: boolean) {
    this.#isConfirmed = isConfirmed
  }

  /** A signal never ends the process: it aborts the work if the switch has not begun. */
  static async run(
    isConfirmed: boolean,
    work: (takeover: Takeover) => Promise<void>,
  ): Promise<void> {
    const takeover = new Takeover(isConfirmed)
    const signals = onStopSignal(() => takeover.#controller.abort())
    try {
      mkdirSync(WORK_DIRECTORY, { recursive: true })
      await work(takeover)
    } finally {
      const removeFiles = () => rmSync(WORK_DIRECTORY, { recursive: true, force: true })
      for (const cleanup of [...takeover.#cleanups, removeFiles, reload]) {
        try {
          await cleanup()
        } catch (error) {
          printWarning(`the cleanup is incomplete: ${explain(error)}`)
        }
      }
      signals.cancel()
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  assertNotInterrupted(): void {
    if (this.signal.aborted) throw new Error('interrupted')
  }

  /** Cleanups run in the reverse order of their registration. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.unshift(cleanup)
  }

  /** @throws Error unless the operator agrees. */
  async confirm(question: string): Promise<void> {
    if (this.#isConfirmed) return
    if (!process.stdin.isTTY) throw new Error('there is no terminal to ask: add --yes to proceed')
    const prompt = createInterface({ input: process.stdin, output: process.stdout })
    const answer = await new Promise<string>((resolve) => {
      prompt.once('close', () => resolve(''))
      prompt
        .question(`${question} [y/N] `, { signal: this.signal })
        .then(resolve, () => resolve(''))
    })
    prompt.close()
    if (!/^y(es)?$/i.test(answer.trim())) throw new Error('not confirmed')
  }

  /** Creates a directory that only root can read. */
  makeDirectory(): string {
    return mkdtempSync(`${WORK_DIRECTORY}/private-`)
  }

  /** Writes a unit file, which lasts until the command ends. It takes effect at the next reload. */
  addUnit(name: string, text: string): void {
    const path = `${RUNTIME_UNITS}/${name}`
    this.defer(() => rmSync(path, { force: true }))
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text, { mode: 0o644 })
  }

  /** Overrides settings of a service, likewise. */
  override(service: string, ...settings: string[]): void {
    this.addUnit(`${service}.d/${DROP_IN}`, ['[Service]', ...settings, ''].join('\n'))
  }

  /** Also removes an override that a killed takeover has left. */
  removeOverride(service: string): void {
    rmSync(`${RUNTIME_UNITS}/${service}.d/${DROP_IN}`, { force: true })
  }
}
