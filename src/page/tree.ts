/** Describes elements as values, which dom.ts draws. A string is always text, never markup. Pure. */

export interface Tag {
  readonly name: string
  readonly attributes: Readonly<Record<string, string | number>>
  readonly children: readonly (Tag | string)[]
}

/** null and false render nothing. */
export type Tree = Tag | string | null | false | readonly Tree[]

/** @param attributes `data-key` identifies an element among its siblings across renders. */
export function tag(name: string, attributes: Tag['attributes'], ...children: Tree[]): Tag {
  return { name, attributes, children: flatten(children) }
}

export function flatten(tree: Tree): (Tag | string)[] {
  if (!tree) return []
  return typeof tree === 'string' || 'name' in tree ? [tree] : tree.flatMap(flatten)
}

/** Lets a command wrap only between its words, and not after `--`. Browsers also wrap after hyphens. */
export function unbrokenWords(command: string): Tree {
  return command
    .split(/(?<! --) /)
    .map((word, at) => [at > 0 && ' ', tag('span', { class: 'word' }, word)])
}
