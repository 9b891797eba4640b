/** The errors of commands that read or write local files. Each has its own exit status. */

/** A local file can't be read or written. */
export class FileError extends Error {}

/** A signal interrupted the command. */
export class InterruptedError extends Error {}

/** Returns a handler that rethrows a disk error as a FileError. */
export function cantWrite(path: string): (error: NodeJS.ErrnoException) => never {
  return (error) => {
    if (error instanceof FileError) throw error
    throw new FileError(`${path} can't be written (${error.code ?? error.message})`)
  }
}
