/** A problem or observation about one of a server's files. */

export interface Finding {
  /** `note` is not corruption: a normal result of a crash, a shutdown or a removal. */
  readonly kind: 'damage' | 'note'
  readonly path: string
  /** Byte offset, if the finding concerns one position in the file. */
  readonly offset?: number
  /** Index of the affected entry. */
  readonly index?: number
  readonly what: string
}

export function describeFinding({ kind, path, offset, index, what }: Finding): string {
  const position = [
    ...(offset === undefined ? [] : [`byte ${offset}`]),
    ...(index === undefined ? [] : [`entry ${index}`]),
  ]
  const at = position.length > 0 ? ` at ${position.join(', ')}` : ''
  return `${path}: ${kind === 'damage' ? 'DAMAGED' : 'note'}${at}: ${what}`
}
