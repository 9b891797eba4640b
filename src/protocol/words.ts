/** Builds parts of messages for people. Pure. */
import { MIB } from './bytes.ts'

/** Follows the name of a peer whose reply cannot be parsed. */
export const WRONG_PROTOCOL = 'does not speak this protocol'

/** Such as `1 key` or `2 keys`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Such as `a, b and c`. */
export function listed(names: readonly (string | number)[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/** Rounded down, with at least two digits from 10 KiB on. */
export function sizeText(bytes: number): string {
  if (bytes >= 10 * 2 ** 30) return `${Math.floor(bytes / 2 ** 30)} GiB`
  if (bytes >= 10 * MIB) return `${Math.floor(bytes / MIB)} MiB`
  return `${Math.floor(bytes / 2 ** 10)} KiB`
}

/** Quotes a word for a shell, if necessary. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
