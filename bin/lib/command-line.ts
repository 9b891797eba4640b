/**
 * Builds command lines for hints that users can copy. They work in any directory, unlike
 * `npx raftcached`, which would fetch a package outside this project.
 */

import { realpathSync } from 'node:fs'
import { delimiter, dirname, extname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { shellWord } from '../../src/protocol/words.ts'

/** How this process was started. */
export interface Start {
  /** The directory that contains the programs. */
  readonly directory: string
  /** The path of this process's program, as it was invoked. */
  readonly argv1: string
  /** The directories in PATH. */
  readonly path: readonly string[]
  readonly node: string
}

const NAME = 'raftcached'
const OWN_PATH = fileURLToPath(import.meta.url)

function thisStart(): Start {
  return {
    directory: dirname(dirname(OWN_PATH)),
    argv1: process.argv[1] ?? '',
    path: (process.env.PATH ?? '').split(delimiter),
    node: process.execPath,
  }
}

/** The file that runs `raftcached`, for example in a child process. */
export function programPath({ directory }: Start = thisStart()): string {
  return join(directory, NAME + extname(OWN_PATH))
}

/** The shortest command line that runs `raftcached` from a shell. */
export function programCommand(start: Start = thisStart()): string {
  const path = start.path.filter(isOfUser)
  const launcher = launcherOf(start)
  const program = launcher ?? programPath(start)
  if (isSame(firstIn(path, NAME), program)) return NAME
  if (launcher !== null) return shellWord(launcher)
  const beside = join(dirname(start.argv1), NAME)
  if (isSame(beside, program)) return shellWord(beside)
  const node = isSame(firstIn(path, 'node'), start.node) ? 'node' : shellWord(start.node)
  return `${node} ${shellWord(program)}`
}

/** The only command of the .deb and the tarball; null in other installations. */
function launcherOf({ directory, node }: Start): string | null {
  const root = dirname(dirname(directory))
  return isSame(join(root, 'libexec', 'node'), node) ? join(root, 'bin', NAME) : null
}

/** Whether a directory is in the user's own PATH, and was not added by npm or npx. */
function isOfUser(directory: string): boolean {
  return directory !== '' && !/[/\\]node_modules[/\\]/.test(`${directory}/`)
}

/** The file that a shell would run for this name. */
function firstIn(path: readonly string[], name: string): string | undefined {
  return path.map((directory) => join(directory, name)).find((file) => realPath(file) !== null)
}

function isSame(file: string | undefined, other: string): boolean {
  const found = file === undefined ? null : realPath(file)
  return found !== null && found === realPath(other)
}

function realPath(file: string): string | null {
  try {
    return realpathSync(file)
  } catch {
    return null
  }
}

/**
 * The `raftcached moved` command line for a data directory. It works from any working directory.
 */
export function moveCommandFor(directory: string): string {
  return `${programCommand()} moved ${shellWord(resolve(directory))}`
}
