/** What a planted bug is, and how it patches the compiled sources. */
import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { Invariant } from '../checks/names.ts'

/** The path is relative to dist-test/src. The text to find must occur exactly once in its file. */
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

/**
 * @param compiled The compiled tree.
 * @returns the patched source files.
 * @throws Error if an edit no longer matches the code.
 */
export function withBug(
  { name, edit, moreEdits = [] }: PlantedBug,
  compiled: string,
): Map<string, string> {
  const files = new Map<string, string>()
  for (const [file, find, replace] of [edit, ...moreEdits]) {
    const text = files.get(file) ?? readFileSync(join(compiled, 'src', file), 'utf8')
    const count = text.split(find).length - 1
    if (count !== 1)
      throw new Error(`${name}: ${JSON.stringify(find)} stands ${count} times in ${file}`)
    const changed = text.replace(find, () => replace)
    files.set(file, changed)
  }
  return files
}

/**
 * Makes a tree of hard links to the compiled files, and plants the bug in that tree.
 * @returns the tree's path, which the caller removes.
 */
export function plant(bug: PlantedBug, compiled: string): string {
  const files = withBug(bug, compiled)
  const planted = mkdtempSync(join(compiled, `.${bug.name}-`))
  for (const folder of ['src', 'test']) linkTree(join(compiled, folder), join(planted, folder))
  for (const [file, text] of files) {
    const path = join(planted, 'src', file)
    // Writing through the link would change the original.
    rmSync(path)
    writeFileSync(path, text)
  }
  return planted
}

/** Omits the source maps, which a patch outdates. */
function linkTree(from: string, to: string): void {
  mkdirSync(to)
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const { name } = entry
    if (entry.isDirectory()) linkTree(join(from, name), join(to, name))
    else if (!name.endsWith('.map')) linkSync(join(from, name), join(to, name))
  }
}
