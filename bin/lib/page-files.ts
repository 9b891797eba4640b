/** Reads the web page's files, which the build puts into dist/page. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { PageFiles } from '../../src/http/dashboard/files.ts'

const DIRECTORY = new URL('../../page/', import.meta.url)

/** Call it at startup, so that the files match this process even after an upgrade on disk. */
export function readPageFiles(): PageFiles {
  const names = existsSync(DIRECTORY) ? readdirSync(DIRECTORY) : []
  const { npm_package_name: project, npm_lifecycle_event: script } = process.env
  // The page's advice names the command that started the cluster.
  const launcher = project === 'raftcached' && script === 'start' ? 'npm' : 'other'
  const read = (name: string) =>
    readFileSync(new URL(name, DIRECTORY), 'utf8').replace('="LAUNCHER"', `="${launcher}"`)
  return new Map(names.map((name) => [name, read(name)]))
}
