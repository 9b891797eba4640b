/**
 * The exit status of the client's commands: a number for each kind of failure.
 *
 * So a script knows whether it may try again without parsing messages.
 */
import { StoreError } from '../../src/client/errors.ts'
import { LoginError } from '../../src/client/login.ts'

export const EXIT = {
  done: 0,
  /** The store answered "no": there is no such key, or the value was not stored or swapped. */
  no: 1,
  usage: 2,
  /** It failed, and certainly had no effect. */
  notDone: 3,
  /** It failed, and may have had an effect, or may still have one. */
  unknown: 4,
  /** No server answered, or one refused the login or requires one. */
  unreachable: 5,
  /** A file of this machine, or an image, can't be read or written. */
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

/** The command as it was typed is wrong. */
export class UsageError extends Error {}

/** A file of this machine can't be read or written. */
export class FileError extends Error {}

/** A signal has ended the command. */
export class InterruptedError extends Error {}

/** Handles an error of a disk. @throws FileError */
export function cantWrite(path: string): (error: NodeJS.ErrnoException) => never {
  return (error) => {
    throw new FileError(`${path} can't be written (${error.code ?? error.message})`)
  }
}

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
  const isOfSystem = error instanceof Error && 'path' in error && 'code' in error
  return isOfSystem ? EXIT.file : EXIT.unknown
}

/** The graver of two exit statuses. A script of several commands ends with the gravest. */
export function graver(a: number, b: number): number {
  const order: readonly number[] = [
    ...[EXIT.done, EXIT.no, EXIT.usage, EXIT.file],
    ...[EXIT.notDone, EXIT.unreachable, EXIT.unknown, EXIT.interrupted],
  ]
  return order.indexOf(a) >= order.indexOf(b) ? a : b
}

/**
 * The object that `--json` prints for an error; `definite` says whether it certainly had no effect.
 */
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
