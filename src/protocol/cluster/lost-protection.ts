/** Names the prefixes that a change of the eviction lists stops keeping, and the way back. Pure. */
import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  keptEntriesOf,
  LISTS,
  type ListName,
  type PrefixList,
  prefixesOf,
  shellWordsOf,
  withoutPrefixes,
} from './eviction-settings.ts'

/** @param flags What `raftcached config` needs to reach the server. */
export function describeLostProtection(
  before: EvictionLists,
  after: EvictionLists,
  flags = '',
): string[] {
  const undo = (edit: string, list: PrefixList): string =>
    `To undo that, run: ${configCommand(flags, edit, list)}`
  const warnings: string[] = []
  const dropped = uncovered(before.keep, after.keep)
  if (dropped.length > 0) {
    const verdict =
      dropped.length === 1 ? 'is no longer a kept prefix' : 'are no longer kept prefixes'
    warnings.push(
      `${shellWordsOf(dropped)} ${verdict}. ${undo(dropped.includes(ALL_KEYS) ? 'keep' : 'keep --add', dropped)}`,
    )
  }
  const forms = uncovered(withoutPrefixes(before.keepId ?? [], after.keepId ?? []), after.keep)
  if (forms.length > 0)
    warnings.push(
      `keys of the form ${shellWordsOf(forms)} are no longer kept. ${undo('keep-id --add', forms)}`,
    )
  const suffixes = withoutPrefixes(after.exceptSuffix ?? [], before.exceptSuffix ?? [])
  if (suffixes.length > 0 && keptEntriesOf(before).length > 0)
    warnings.push(
      `keys that end with ${shellWordsOf(suffixes)} are no longer kept. ${undo('except-suffix --remove', suffixes)}`,
    )
  const excepted = uncovered(after.except, before.except).filter((word) =>
    overlaps(word, [...before.keep, ...literalPrefixesOf(before.keepId)]),
  )
  if (excepted.length > 0)
    warnings.push(
      `keys that begin with ${shellWordsOf(excepted)} are no longer kept. ${undo('except --remove', excepted)}`,
    )
  const evictable = uncovered(after.evict, [...before.evict, ...after.keep])
  if (evictable.length > 0) {
    const keys = evictable.includes(ALL_KEYS)
      ? 'all keys'
      : `keys that begin with ${shellWordsOf(evictable)}`
    warnings.push(
      `${keys} are now cache, unless they have a kept prefix. ${undo('evict', before.evict)}`,
    )
  }
  return warnings
}

/** @param edit The name of a list, with `--add` or `--remove` if any. */
export function configCommand(flags: string, edit: string, list: PrefixList): string {
  const dashes = list.some((word) => word.startsWith('-')) ? '--' : ''
  const words = [flags, edit, dashes, shellWordsOf(list)].filter(Boolean)
  return `raftcached config ${words.join(' ')}`
}

export function removalCommand(name: ListName, entries: PrefixList, flags = ''): string {
  return configCommand(flags, `${LISTS[name].word} --remove`, entries)
}

/** The prefixes of `list` that match some key which `other` does not. */
export function uncovered(list: PrefixList = [], other: PrefixList = []): PrefixList {
  return list.filter((word) => !prefixesOf([word]).every((prefix) => coversPrefix(other, prefix)))
}

/** A form without a prefix is left out, because an exception hardly ever matches its random IDs. */
function literalPrefixesOf(forms: PrefixList = []): PrefixList {
  return forms.map((word) => word.slice(0, word.indexOf('{'))).filter(Boolean)
}

function overlaps(word: string, list: PrefixList): boolean {
  return uncovered([word], list).length === 0 || uncovered(list, [word]).length < list.length
}
