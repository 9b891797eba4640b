/** Reads the web page's files, which the build puts into dist/page. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { PageFiles } from '../../src/http/dashboard/files.ts'

const DIRECTORY = new URL('../../page/', import.meta.url)

/** Call it at startup, so that the files match this process even after an upgrade on disk. */
export function readPageFiles(): PageFiles {
  const names = existsSync(DIRECTORY) ? readdirSync(DIRECTORY) : []
  return new Map(names.map((name) => [name, readFileSync(new URL(name, DIRECTORY), 'utf8')]))
}
