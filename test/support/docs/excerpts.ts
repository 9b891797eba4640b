/** A page may show only some lines of a command's output. A line with `…` stands for the others. */

const OMISSION = '…'

export const isExcerpt = (shown: string): boolean => shown.split('\n').includes(OMISSION)

/** The text without the IDs, numbers and column widths that differ between runs. */
export function shapeOf(text: string): string {
  return text.replace(/\b[0-9a-f]{8,}\b|\d+(\.\d+)?/g, 'N').replace(/ +/g, ' ')
}

function select(shown: readonly string[], lines: readonly string[]): string[] | null {
  const [wanted, ...laterShown] = shown
  const [line, ...laterLines] = lines
  if (wanted === undefined) return line === undefined ? [] : null
  if (wanted === OMISSION) {
    for (let skipped = 0; skipped <= lines.length; skipped++) {
      const rest = select(laterShown, lines.slice(skipped))
      if (rest !== null) return [OMISSION, ...rest]
    }
    return null
  }
  if (line === undefined || !shapeOf(line).startsWith(shapeOf(wanted))) return null
  const rest = select(laterShown, laterLines)
  return rest === null ? null : [line, ...rest]
}

/**
 * The lines of `output` that begin like the lines of `shown`, with the same omissions. If a line is
 * missing, the result is the whole output, from which the author can choose again.
 */
export function excerptOf(output: string, shown: string): string {
  if (!isExcerpt(shown)) return output
  return select(shown.split('\n'), output.split('\n'))?.join('\n') ?? output
}
