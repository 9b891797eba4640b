/** The type of the one function that is used from this package, which has no declarations. */

declare module 'fs-native-extensions' {
  /** Takes an exclusive lock on the open file. @returns false if another open file has it. */
  export function tryLock(fd: number): boolean
}
