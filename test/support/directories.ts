/** Temporary directories that remove themselves. */
import { rmSync } from 'node:fs'
import { afterAll, onTestFinished } from 'vitest'
import { makeDirectory } from './processes.ts'

/** Lasts until the current test and its `afterEach` hooks have finished. */
export function testDirectory(): string {
  const directory = makeDirectory()
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** Lasts until all tests of the file have finished. */
export function suiteDirectory(): string {
  const directory = makeDirectory()
  afterAll(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}
