/** Processes of another build of this store, an older one for example, in a cluster for tests. */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Place } from './cluster.ts'
import { commandPath } from './processes.ts'

/** Puts another path in place of this build's, and becomes what the rest of the command line says. */
const RUN_OTHER = `
  own=$1 other=$2; shift 2
  for word; do
    shift
    [ "$word" = "$own" ] && word=$other
    set -- "$@" "$word"
  done
  exec "$@"`

/**
 * On loopback, with the same flags for Node as processes of this build.
 * @param directory A checkout that is built, or an installed package.
 * @throws where it is neither.
 */
export function placeOf(directory: string): Place {
  const path = resolve(directory, join('dist', 'bin', 'store.js'))
  if (!existsSync(path)) {
    throw new Error(`${path} is not there: name a checkout that is built, or an installed package`)
  }
  const command = ['sh', '-c', RUN_OTHER, 'sh', commandPath('store'), path]
  return { cip: '127.0.0.1', sip: '127.0.0.1', command }
}
