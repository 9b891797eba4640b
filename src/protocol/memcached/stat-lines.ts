/** Parses the `STAT <name> <value>` lines of a reply to `stats`. Pure. */

/** Values by name. */
export type StatLines = ReadonlyMap<string, string>

/** @param line Without its line end. @returns null for any other line; a missing value is empty. */
export function parseStat(line: string): readonly [name: string, value: string] | null {
  // Not \S: in Latin-1 text, it would reject the byte A0 of a UTF-8 name.
  const [, name, value = ''] = /^STAT ([^ ]+)(?: (.*))?$/s.exec(line) ?? []
  return name === undefined ? null : [name, value]
}

/** Skips other lines, such as `END`. */
export function parseStats(lines: readonly string[]): StatLines {
  return new Map(lines.map(parseStat).filter((stat) => stat !== null))
}
