/** What a planted bug is, and how it patches the sources. */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import type { Invariant } from '../checks/names.ts'

/** The path is relative to src. The text to find must occur exactly once in its file. */
type Edit = readonly [file: string, find: string, replace: string]

export interface PlantedBug {
  readonly name: string
  /** Describes the bug in the results table. */
  readonly what: string
  /** The traits of the cheapest plans in which the bug can show; see traits.ts. */
  readonly plan: readonly string[]
  /** If given, only a violation of this invariant counts as finding the bug. */
  readonly trips?: Invariant
  readonly edit: Edit
  /** For the few bugs that must also disable a second safeguard. */
  readonly moreEdits?: readonly Edit[]
}

/** By name. */
export type Bugs = Readonly<Record<string, Omit<PlantedBug, 'name'>>>

const SOURCES = new URL('../../../../src/', import.meta.url)

/**
 * @returns the patched source of each file, by its URL.
 * @throws Error if an edit no longer matches the code.
 */
export function withBug({ name, edit, moreEdits = [] }: PlantedBug): Map<string, string> {
  const files = new Map<string, string>()
  for (const [file, find, replace] of [edit, ...moreEdits]) {
    const url = new URL(file, SOURCES)
    const text = files.get(url.href) ?? readFileSync(url, 'utf8')
    const count = text.split(find).length - 1
    if (count !== 1)
      throw new Error(`${name}: ${JSON.stringify(find)} stands ${count} times in ${file}`)
    const changed = text.replace(find, () => replace)
    files.set(url.href, changed)
  }
  return files
}

/** Plants the bug in the modules that this process loads from now on. */
export function plant(bug: PlantedBug): void {
  const files = withBug(bug)
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context)
      const source = files.get(url)
      return source === undefined ? loaded : { ...loaded, source }
    },
  })
}
