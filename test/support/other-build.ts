/** Runs the processes of another build, such as an older release, in a test cluster. */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Place } from './cluster.ts'
import { commandPath } from './processes.ts'

/** Substitutes the other build's path for this build's, then executes the command line. */
const RUN_OTHER = `
  own=$1 other=$2; shift 2
  for word; do
    shift
    [ "$word" = "$own" ] && word=$other
    set -- "$@" "$word"
  done
  exec "$@"`

/** @param directory A built checkout or an installed package. Anything else throws. */
export function programOf(directory: string): string {
  const path = resolve(directory, join('dist', 'bin', 'store.js'))
  if (!existsSync(path)) {
    throw new Error(`${path} does not exist: specify a built checkout or an installed package`)
  }
  return path
}

/** Runs on loopback, with the same Node.js flags as this build. */
export function placeOf(directory: string): Place {
  const command = ['sh', '-c', RUN_OTHER, 'sh', commandPath('store'), programOf(directory)]
  return { cip: '127.0.0.1', sip: '127.0.0.1', command }
}
