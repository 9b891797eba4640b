/** Access to the fixtures of earlier releases; see the README in test/testdata/release. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { gunzipSync } from 'node:zlib'
import { ROOT } from '../../support/root.ts'

export { ROOT }

const DIRECTORY = join(ROOT, 'test', 'testdata', 'release')

export const run = promisify(execFile)

export function releaseFile(name: string): string {
  return resolve(DIRECTORY, name)
}

export function readRelease(name: string): string {
  return readFileSync(releaseFile(name), 'utf8')
}

export function unzipRelease(name: string): Buffer {
  return gunzipSync(readFileSync(releaseFile(name)))
}

export function linesOf(text: string): string[] {
  return text.split('\n').filter(Boolean).sort()
}
