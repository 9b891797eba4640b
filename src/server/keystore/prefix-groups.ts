/**
 * Groups a sample of items by key prefix. Pure.
 *
 * Applications build keys from names and IDs, as in `wiki:pcache:1842`. A key's prefix is the part
 * before its first ID.
 */
import type { SampledItem } from './item-store.ts'

const DEPTH_MAX = 4
/** A segment of a key ends with a separator. */
const SEGMENT = /[:/._|#-]*[^:/._|#-]+[:/._|#-]+/y
/** More different words in one position are IDs, such as user names. */
const NAMES_MAX = 32
/** A segment with digits is a name, such as a version, if this share of the keys has it. */
const COMMON_SHARE = 1 / 5

type Group<T> = readonly [prefix: string, members: readonly T[]]

export function groupByPrefix<T extends SampledItem>(sample: readonly T[]): Group<T>[] {
  return groupsOf(sample, '', 0)
}

/** Divides items whose keys begin with `prefix` by the names that follow it. */
function groupsOf<T extends SampledItem>(
  items: readonly T[],
  prefix: string,
  depth: number,
): Group<T>[] {
  if (depth === DEPTH_MAX) return [[prefix, items]]
  const bySegment = Map.groupBy(items, ({ key }) => {
    SEGMENT.lastIndex = prefix.length
    return SEGMENT.exec(key)?.[0] ?? ''
  })
  const isWord = (segment: string) => !/\d/.test(segment)
  const areWordsNames = [...bySegment.keys()].filter(isWord).length <= NAMES_MAX
  const commonCount = COMMON_SHARE * countOf(items)
  const groups: Group<T>[] = []
  const rest: T[][] = []
  for (const [segment, members] of bySegment) {
    const isCommon = countOf(members) >= commonCount
    const isName = depth === 0 || isCommon || (areWordsNames && isWord(segment))
    if (segment === '' || members.length < 2 || !isName) rest.push(members)
    else groups.push(...groupsOf(members, prefix + segment, depth + 1))
  }
  return [...groups, [prefix, rest.flat()]]
}

function countOf(items: readonly SampledItem[]): number {
  return items.reduce((sum, { weight }) => sum + weight, 0)
}
