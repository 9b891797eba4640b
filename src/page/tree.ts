/** Describes elements as values, which dom.ts draws. A string is always text, never markup. Pure. */

export interface Tag {
  readonly name: string
  readonly attributes: Readonly<Record<string, string | number>>
  readonly children: readonly (Tag | string)[]
}

/** What is null or false is left out. */
export type Tree = Tag | string | null | false | readonly Tree[]

/** @param attributes `data-key` tells an element from its siblings, so that it stays when they change. */
export function tag(name: string, attributes: Tag['attributes'], ...children: Tree[]): Tag {
  return { name, attributes, children: flatten(children) }
}

export function flatten(tree: Tree): (Tag | string)[] {
  if (!tree) return []
  return typeof tree === 'string' || 'name' in tree ? [tree] : tree.flatMap(flatten)
}
