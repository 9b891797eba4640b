/**
 * Converts expiry times that clients give as Unix time, in canonical commands.
 *
 * In: a command, the wall clock's time, and by how much log time differs from it. Out: the same
 * command with the seconds that are left, which count from the log time of its entry. So the item
 * lives as long as the client meant, whatever log time is.
 */

import { EXPTIME_MAX, RELATIVE_EXPTIME_MAX } from '../numbers.ts'
import { PlainCommand } from './plain-commands.ts'
import { COMMANDS } from './table.ts'

/** Where log time and wall clocks differ by no more than this, Unix times are used as they are. */
export const APART_MS = 1_000

const TIMES = /^(exptime|vivify|recache)=(\d+)$/

export interface Now {
  /** Unix time by the wall clocks of the voters. */
  readonly wallMs: number
  /** How far log time is ahead of `wallMs`; negative where it is behind. */
  readonly aheadMs: number
}

const plain = new PlainCommand()

/**
 * Whether any of these commands may have an expiry time in Unix time.
 * @param commands One or more canonical commands, one after the other.
 */
export function hasAbsoluteTime(commands: Buffer): boolean {
  for (let at = 0; at < commands.length; at = plain.end) {
    // not a plain command: `withTimeLeft` has to parse it
    if (!plain.readFirst(commands, at, commands.length)) return true
    if (!plain.isDelete && plain.exptime > RELATIVE_EXPTIME_MAX) return true
  }
  return false
}

/**
 * Replaces Unix times in a command by the seconds that are left; if that is more than 30 days, by
 * the same moment in log time.
 * @returns the same buffer where the command has no such time.
 */
export function withTimeLeft(command: Buffer, now: Now): Buffer {
  const lineEnd = command.indexOf('\r\n')
  const words = command.toString('latin1', 0, lineEnd).split(' ')
  const [verb = ''] = words
  const operands = COMMANDS.get(verb)?.operands ?? []
  const replaced = words.map((word, place) => {
    if (operands[place - 1] === 'exptime') return timeLeft(word, now, verb === 'flush_all')
    const [, name, seconds = ''] = (place > 1 && TIMES.exec(word)) || []
    return name === undefined ? word : `${name}=${timeLeft(seconds, now, false)}`
  })
  const line = replaced.join(' ')
  if (line === words.join(' ')) return command
  return Buffer.concat([Buffer.from(line, 'latin1'), command.subarray(lineEnd)])
}

/**
 * @param isFlush A `flush_all` for a time in the past does nothing, but one with -1 flushes at
 * once. So a past time is replaced by another past time there, and by -1 elsewhere.
 */
function timeLeft(word: string, { wallMs, aheadMs }: Now, isFlush: boolean): string {
  const seconds = Number(word)
  if (!(seconds > RELATIVE_EXPTIME_MAX)) return word
  const leftS = Math.ceil(seconds - wallMs / 1000)
  if (leftS <= 0) return String(isFlush ? RELATIVE_EXPTIME_MAX + 1 : -1)
  if (leftS <= RELATIVE_EXPTIME_MAX) return String(leftS)
  return String(Math.min(EXPTIME_MAX, Math.round(seconds + aheadMs / 1000)))
}
