/** Detects key prefixes that are valid, but probably not what the operator meant. */

/**
 * A mistyped `keep` prefix matches no key, so the items that it should protect are evicted.
 * @returns the warning; null if there is none.
 */
export function warningAboutPrefixes(prefixes: readonly string[]): string | null {
  const list = prefixes.find((prefix) => prefix.includes(','))
  if (list !== undefined) {
    return `"${list}" is one prefix that contains a comma: separate several prefixes with spaces`
  }
  const pattern = prefixes.find((prefix) => prefix.includes('*'))
  if (pattern === undefined) return null
  return `"${pattern}" matches only keys with a literal *: prefixes have no wildcards`
}
