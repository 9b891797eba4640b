/**
 * The prompt's history file, newest line last.
 *
 * A new file is readable only by its owner, because lines may contain values; an existing file
 * keeps its mode. Each line is appended when entered, so a kill loses nothing and two prompts can
 * share the file. Excess lines are removed at the next start. If the file cannot be written, the
 * prompt warns once and continues without it.
 */
import {
  appendFileSync,
  chmodSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { assertNoStream, destinationOf, isStream } from '../lib/destination.ts'

export const HISTORY_LINES_MAX = 1_000
/** Longer lines were probably pasted, and are not worth keeping. */
const LINE_CHARACTERS_MAX = 4_096
const OWNER_ONLY = 0o600

/**
 * @param environment Its `RAFTCACHED_HISTORY` names the file; an empty value disables history.
 * @param home Returns the home directory. If it throws, there is no default history file.
 */
export function historyPath(environment: NodeJS.ProcessEnv, home = homedir): string | null {
  const named = environment.RAFTCACHED_HISTORY
  if (named !== undefined) return named === '' ? null : named
  try {
    return join(home(), '.raftcached_history')
  } catch {
    return null
  }
}

export class History {
  readonly #path: string | null
  readonly #warn: (text: string) => void
  #isBroken = false
  #latest = ''

  constructor(path: string | null, warn: (text: string) => void) {
    this.#path = path
    this.#warn = warn
  }

  /** Reads the lines, the newest first, as node:readline needs them. */
  load(): string[] {
    return this.#attempt((given) => {
      const destination = destinationOf(given)
      if (isStream(destination)) return []
      const { path } = destination
      const lines = readLines(path)
      const kept = lines.slice(-HISTORY_LINES_MAX)
      if (lines.length > kept.length) {
        assertNoStream(`${path}.tmp`)
        writeFileSync(`${path}.tmp`, asText(kept), { mode: OWNER_ONLY })
        chmodSync(`${path}.tmp`, statSync(path).mode & 0o777)
        renameSync(`${path}.tmp`, path)
      }
      this.#latest = kept.at(-1) ?? ''
      return kept.reverse()
    }, [])
  }

  add(line: string): void {
    const isWorth = line.trim() !== '' && line.length <= LINE_CHARACTERS_MAX
    if (!isWorth || line === this.#latest) return
    this.#latest = line
    this.#attempt((path) => {
      appendFileSync(path, asText([line]), { mode: OWNER_ONLY })
    }, undefined)
  }

  #attempt<T>(use: (path: string) => T, otherwise: T): T {
    if (this.#path === null || this.#isBroken) return otherwise
    try {
      return use(this.#path)
    } catch (error) {
      this.#isBroken = true
      const code = error instanceof Error && 'code' in error ? error.code : error
      this.#warn(`history is not kept: ${this.#path} (${code}); see RAFTCACHED_HISTORY`)
      return otherwise
    }
  }
}

function readLines(path: string): string[] {
  try {
    return readFileSync(path, 'utf8')
      .split('\n')
      .filter((line) => line !== '')
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return []
    throw error
  }
}

function asText(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('')
}
