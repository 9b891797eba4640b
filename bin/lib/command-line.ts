/**
 * Builds command lines for hints that users can copy. They work in any directory, unlike
 * `npx client`, which would fetch a different package outside this project.
 */

import { realpathSync } from 'node:fs'
import { delimiter, dirname, extname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { shellWord } from '../../src/protocol/words.ts'
import { isCombinedCommand } from './command-name.ts'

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

const OWN_PATH = fileURLToPath(import.meta.url)

function thisStart(): Start {
  return {
    directory: dirname(dirname(OWN_PATH)),
    argv1: process.argv[1] ?? '',
    path: (process.env.PATH ?? '').split(delimiter),
    node: process.execPath,
  }
}

/** The file that runs `store` commands in a child process, under the name that the user typed. */
export function storePath(): string {
  return programPath(isCombinedCommand() ? 'raftcached' : 'store', thisStart())
}

function programPath(name: string, { directory }: Start): string {
  return join(directory, name + extname(OWN_PATH))
}

/** The shortest command line that runs the program from a shell. */
export function commandLineOf(name: 'store' | 'client', start: Start = thisStart()): string {
  const path = start.path.filter(isOfUser)
  const launcher = launcherOf(start)
  if (launcher !== null) {
    const command = isSame(firstIn(path, 'raftcached'), launcher)
      ? 'raftcached'
      : shellWord(launcher)
    return name === 'store' ? command : `${command} client`
  }
  const program = programPath(name, start)
  if (isSame(firstIn(path, name), program)) return name
  const beside = join(dirname(start.argv1), name)
  if (isSame(beside, program)) return shellWord(beside)
  const node = isSame(firstIn(path, 'node'), start.node) ? 'node' : shellWord(start.node)
  return `${node} ${shellWord(program)}`
}

/** The only command of the .deb and the tarball; null in other installations. */
function launcherOf({ directory, node }: Start): string | null {
  const root = dirname(dirname(directory))
  return isSame(join(root, 'libexec', 'node'), node) ? join(root, 'bin', 'raftcached') : null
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

/** The `store moved` command line for a data directory. It works from any working directory. */
export function moveCommandFor(directory: string): string {
  return `${commandLineOf('store')} moved ${shellWord(resolve(directory))}`
}
