/** Reads a unit and its drop-ins. No two sections have a setting of the same name, so sections are ignored. */
import { RUNTIME_UNITS } from '../../../../src/procedures/names.ts'
import type { ModelFiles } from './file-system.ts'

export const PACKAGED_UNITS = '/lib/systemd/system'
/** In the order of precedence. */
export const UNIT_DIRECTORIES = ['/etc/systemd/system', RUNTIME_UNITS, PACKAGED_UNITS]

export class UnitFile {
  readonly text: string
  /** The unit's own file, and then its drop-ins. */
  readonly paths: readonly string[]
  readonly #values = new Map<string, string[]>()

  constructor(text: string, paths: readonly string[] = []) {
    this.text = text
    this.paths = paths
  }

  /** @param names The unit's own name, and then its aliases, whose drop-ins apply too. */
  static read(files: ModelFiles, ...names: string[]): UnitFile {
    const own = UNIT_DIRECTORIES.map((directory) => `${directory}/${names[0]}`).find((path) =>
      files.disk.kindOf(path),
    )
    if (own === undefined) return new UnitFile('')
    const dropIns = new Map<string, string>()
    const directories = names.flatMap((name) => UNIT_DIRECTORIES.map((each) => `${each}/${name}.d`))
    for (const directory of directories.filter((each) => files.disk.kindOf(each)).reverse()) {
      for (const name of files.disk.namesIn(directory)) dropIns.set(name, `${directory}/${name}`)
    }
    const paths = [own, ...[...dropIns].sort().map(([, path]) => path)]
    return new UnitFile(paths.map((path) => files.textOf(path)).join('\n'), paths)
  }

  /** An empty assignment resets the list. */
  all(setting: string): string[] {
    let values = this.#values.get(setting)
    if (!values) {
      const assigned = `\n${this.text}`
        .split(`\n${setting}=`)
        .slice(1)
        .map((rest) => rest.split('\n', 1).join().trim())
      values = assigned.slice(assigned.lastIndexOf('') + 1)
      this.#values.set(setting, values)
    }
    return values
  }

  last(setting: string): string {
    return this.all(setting).at(-1) ?? ''
  }

  words(setting: string): string[] {
    return this.all(setting).flatMap((value) => value.split(/\s+/))
  }
}
