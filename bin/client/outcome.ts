/**
 * The client's exit statuses, which tell a script whether it may retry without parsing messages.
 */

import { StoreError } from '../../src/client/errors.ts'
import { LoginError } from '../../src/client/login.ts'
import { FileError, InterruptedError } from '../../src/transfer/errors.ts'

export const EXIT = {
  done: 0,
  /** The store answered "no": there is no such key, or the value was not stored or swapped. */
  no: 1,
  usage: 2,
  /** The command failed, and certainly had no effect. */
  notDone: 3,
  /** The command failed, and may have had an effect, or may still have one. */
  unknown: 4,
  /** No server answered, or one refused the login or requires one. */
  unreachable: 5,
  /** A local file or image can't be read or written. */
  file: 6,
  /** Interrupted by Ctrl-C; shells use the same number. */
  interrupted: 130,
} as const

/** The text for `--help`. */
export const EXIT_HELP = `Exit status:
  0  success
  1  no such key, or the condition for storing or swapping was not met
  2  invalid command or arguments
  3  failed, and certainly had no effect
  4  failed, and may have had an effect
  5  no server can be reached, or it refuses the login
  6  a file, or standard output, can't be read or written
  130  interrupted`

/** The command or its arguments are invalid. */
export class UsageError extends Error {}

export function exitStatusOf(error: unknown): number {
  if (error instanceof UsageError) return EXIT.usage
  if (error instanceof LoginError) return EXIT.unreachable
  if (error instanceof StoreError) {
    switch (error.code) {
      case 'invalid':
        return EXIT.usage
      case 'unreachable':
      case 'login':
        return EXIT.unreachable
      default:
        return error.definite ? EXIT.notDone : EXIT.unknown
    }
  }
  if (error instanceof FileError) return EXIT.file
  if (error instanceof InterruptedError) return EXIT.interrupted
  const isSystemError = error instanceof Error && 'path' in error && 'code' in error
  return isSystemError ? EXIT.file : EXIT.unknown
}

/** The more severe of two exit statuses. A script exits with the most severe one. */
export function moreSevere(a: number, b: number): number {
  const order: readonly number[] = [
    EXIT.done,
    EXIT.no,
    EXIT.usage,
    EXIT.file,
    EXIT.notDone,
    EXIT.unreachable,
    EXIT.unknown,
    EXIT.interrupted,
  ]
  return order.indexOf(a) >= order.indexOf(b) ? a : b
}

/** The `--json` form of an error. `definite` is true if the command certainly had no effect. */
export function errorJson(error: unknown, message: string): Record<string, unknown> {
  const code = error instanceof StoreError ? error.code : kindOf(error)
  const definite = exitStatusOf(error) !== EXIT.unknown
  return { error: code, definite, message }
}

function kindOf(error: unknown): string {
  if (error instanceof UsageError) return 'usage'
  if (error instanceof LoginError) return 'login'
  return exitStatusOf(error) === EXIT.file ? 'file' : 'other'
}
