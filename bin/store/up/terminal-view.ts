/**
 * `raftcached up` on a terminal: prints important events, and writes each member's log to a file.
 */
import type { ChildProcess } from 'node:child_process'
import split2 from 'split2'
import type { Clock } from '../../../src/io/io.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { printableMessage } from '../../../src/protocol/printable.ts'
import { createReadable } from '../../lib/readable-log.ts'
import { ClusterEvents } from './events.ts'
import { LogFile } from './log-file.ts'

/** A longer log line is dropped, so that a member cannot exhaust this process's memory. */
const LINE_LIMIT = { maxLength: MIB, skipOverflow: true }

const readable = createReadable({
  colorize: false,
  ignore: 'pid,hostname',
  singleLine: true,
  translateTime: 'SYS:yyyy-mm-dd HH:MM:ss.l',
})

export class TerminalView {
  readonly #clock: Clock
  readonly #directory: string
  readonly #print: (text: string) => void
  readonly #logs = new Map<string, LogFile>()
  /** A promise for each process, which resolves when all of its log has been read. */
  readonly #reading = new Set<Promise<void>>()
  readonly events: ClusterEvents

  constructor(clock: Clock, directory: string, print: (text: string) => void) {
    this.#clock = clock
    this.#directory = directory
    this.#print = print
    const say = (text: string) => this.say(text)
    this.events = new ClusterEvents({ say, monotonicMs: () => clock.monotonicMs() })
  }

  /** Prints a line with the local time of day, as in the logs. */
  say(text: string): void {
    const time = new Date(this.#clock.wallMs()).toTimeString().slice(0, 8)
    this.#print(`${time}  ${printableMessage(text)}`)
  }

  /** Writes a member's piped standard error to its log file, and reports the important lines. */
  follow(name: string, child: ChildProcess): ChildProcess {
    if (!child.pid || !child.stderr) return child
    const log = this.#logs.getOrInsertComputed(
      name,
      () => new LogFile(`${this.#directory}/${name}.log`),
    )
    const lines = child.stderr.pipe(split2(LINE_LIMIT))
    lines.on('data', (line: string) => {
      log.write(readable(line))
      this.events.handleLine(name, line)
    })
    const reading = new Promise<void>((resolve) => lines.once('close', resolve))
    this.#reading.add(reading)
    void reading.then(() => this.#reading.delete(reading))
    child.once('message', () => this.events.handleStart(name)) // STARTED is its only message
    child.once('exit', () => this.events.handleEnd(name))
    return child
  }

  /** Resolves when all logs have been written. Call it after all members have exited. */
  async end(): Promise<void> {
    await Promise.all(this.#reading)
  }
}
