/** The lists of `--keep`, `--keep-id`, `--except`, `--except-suffix` and `--evict`. Pure. */

import { InvalidArgumentError } from 'commander'
import type { ListName, PrefixList } from '../protocol/cluster/eviction-settings.ts'
import {
  ALL_KEYS,
  describeList,
  formsOf,
  LIST_NAMES,
  LISTS,
  PREFIX_LIST_NAMES,
  parseList,
  parsePrefixList,
  shellWordsOf,
  unionOf,
  whyNoPrefixList,
} from '../protocol/cluster/eviction-settings.ts'

/** Splits lists, so that one value, such as a variable's, can name several prefixes. */
export function parsePrefixes(text: string, before: readonly string[] = []): string[] {
  const words = text.split(/[,\s]+/).filter(Boolean)
  if (words.length === 0) throw new InvalidArgumentError('a prefix is like session:.')
  const texts = [...before, ...words]
  try {
    parsePrefixList(texts)
  } catch (error) {
    // A comment may have words that no list can have, such as "all".
    const shortened = withoutCommentText(words)
    if (shortened.length < words.length)
      return parsePrefixes(shortened.join().replace(/(?<=[^,#])#+$/, ',#'), before)
    const [first = '', second = ''] = texts
    if (texts.length === 2 && /^(all|none)$/.test(first) && second.startsWith('#')) return [first]
    throw new InvalidArgumentError(`${(error as Error).message}.`)
  }
  return texts
}

export const parseForms = listParser('keepId', 'a form is like {hex:64}.')
export const parseSuffixes = listParser('exceptSuffix', 'a suffix is like :lock.')

/** No release has read these lists literally, so quotation marks and a comment can be dropped. */
function listParser(name: ListName, hint: string) {
  return (text: string, before: readonly string[] = []): string[] => {
    const bare = text
      .replace(/#+(\s.*|$)|\s#.*/s, '')
      .replace(/[,\s]+/g, ' ')
      .trim()
    const words = bare.replace(QUOTED_WORDS, '$1').split(' ').filter(Boolean)
    if (words.length === 0) throw new InvalidArgumentError(hint)
    try {
      parseList(name, [...before, ...words])
    } catch (error) {
      throw new InvalidArgumentError(`${(error as Error).message}.`)
    }
    return [...before, ...words]
  }
}

/**
 * The words before what looks like a trailing comment; null if there is none. systemd leaves a comment
 * in the value, and turns `"a:" # note` into `a:# note`. But `app#sess:` and `user# cart#` are prefixes.
 */
function beforeComment(words: readonly string[]): string[] | null {
  for (const [at, word] of words.entries()) {
    const next = words[at + 1] ?? ''
    if (ENDS_LIKE_PREFIX.test(word) && !isProse(next)) continue
    const offset = word.search(isProse(next) ? /(?<=^|[:._/|-])#|#+\p{L}*$/u : /(?<=^|[:._/|-])#/)
    if (offset >= 0) return [...words.slice(0, at), word.slice(0, offset)].filter(Boolean)
  }
  return null
}

const ENDS_LIKE_PREFIX = /[:_/|-]$/

function isProse(word: string): boolean {
  return /^[^#]+$/.test(word) && !ENDS_LIKE_PREFIX.test(word)
}

/** Drops the words that follow an unmistakable `#`. The word with the `#` stays, and causes the warning. */
function withoutCommentText(words: readonly string[]): readonly string[] {
  const at = words.findIndex((word, index) => {
    return word === '#' || (/^#|#$/.test(word) && isProse(words[index + 1] ?? ''))
  })
  return at < 0 ? words : words.slice(0, at + 1)
}

/**
 * The list that the operator meant. `#` is legal in a prefix, so `keep` retains the words of a comment, and
 * gains the word without its `#`. In the other lists, a comment such as `# session locks` would make the
 * sessions evictable, so its words are dropped.
 */
export function intendedPrefixes(name: ListName, texts: readonly string[]): PrefixList {
  if (name === 'keepId' || name === 'exceptSuffix') return parseList(name, texts)
  if (name !== 'keep') return unquotedPrefixes(name, withoutCommentText(texts))
  const meant = beforeComment(texts) ?? []
  for (const words of [[...meant, ...texts], meant]) {
    try {
      if (meant.length > 0 && !meant.includes('none')) return unquotedPrefixes(name, words)
    } catch {
      // The list is too long, or has "all".
    }
  }
  return unquotedPrefixes(name, texts)
}

/** A quotation mark, which may have been escaped for a shell. */
const MARK = /\\?["'`“”„‘’«»]/.source
const OPENING = String.raw`(?:(?:${MARK})?\[ ?)?(?:${MARK})+`
const CLOSING = String.raw`(?:${MARK})+(?: ?\](?:${MARK})?)?`
/** One or more words between quotation marks, which may begin or end a JSON list. */
const QUOTED_WORDS = new RegExp(`(?<=^| )${OPENING}(.*?)${CLOSING}(?= |$)`, 'g')
/** Also matches a mark without a partner, which stays part of its prefix. */
const OUTER_MARK = new RegExp(`^${OPENING}|${CLOSING}$`)

/**
 * Compose's lists and Docker's `--env-file` leave quotation marks
 * in a value, so the prefixes are read without them. Every list that is valid with the marks stays
 * valid, and `keep` still protects the keys that really begin with a mark.
 */
function unquotedPrefixes(name: ListName, texts: readonly string[]): PrefixList {
  const literal = parsePrefixList(texts)
  if (!hasQuotedPrefix(texts)) return literal
  const words = texts
    .join(' ')
    .replace(QUOTED_WORDS, '$1')
    .split(' ')
    .map((word) => (word === '*' ? ALL_KEYS : word.replace(/\*+$/, '')))
  const bare = words.filter(Boolean).flatMap((word) => parsePrefixList([word]))
  const candidates = [unionOf(bare, name === 'keep' ? literal : []), unionOf(bare, [])]
  return candidates.find((list) => list.length > 0 && whyNoPrefixList(list) === null) ?? literal
}

export type TypedLists = { readonly [name in ListName]?: readonly string[] | undefined }

/** A warning for each list that has a wildcard, a comment, quotation marks or a misplaced form. */
export function prefixWarnings(lists: TypedLists, isMember = false): string[] {
  const wildcards = LIST_NAMES.flatMap(
    (name) => wildcardWarning(name, intendedPrefixes(name, lists[name] ?? [])) ?? [],
  )
  return [...wildcards, ...spellingWarnings(lists, isMember)]
}

/** A key can contain `*`, and released versions accept such entries. */
export function wildcardWarning(name: ListName, list: PrefixList): string | null {
  const words = list.filter((word) => word.includes('*'))
  if (words.length === 0) return null
  return `${LISTS[name].word} reads ${shellWordsOf(words)} literally, because an entry has no wildcards: write one entry for each prefix`
}

function spellingWarnings(lists: TypedLists, isMember: boolean): string[] {
  return PREFIX_LIST_NAMES.flatMap((name) => {
    const texts = lists[name]
    const misplaced = texts && formWarning(name, intendedPrefixes(name, texts), '--keep-id')
    if (misplaced) return misplaced
    if (texts && beforeComment(texts))
      return `the value of --${name} (RAFTCACHED_${name.toUpperCase()}) seems to end in a comment, which is read as part of the list: move the comment to a line of its own`
    if (!texts?.some((text) => OUTER_MARK.test(text))) return []
    if (isMember) {
      return `the value of --${name} contains quotation marks, and a member's options do not change the cluster's list: remove the marks, and correct the list with raftcached config ${name}`
    }
    const intended = describeList(intendedPrefixes(name, texts))
    return `the value of --${name} contains quotation marks, and is read as the prefixes ${intended}; remove the marks, which only a shell and systemd need`
  })
}

/**
 * Braces are legal in a prefix, so such a word stays a prefix.
 * @param instead Where a form belongs.
 */
export function formWarning(name: ListName, prefixes: PrefixList, instead: string): string | null {
  const words = prefixes.filter((word) => formsOf([word]).length > 0)
  if (words.length === 0) return null
  return `${LISTS[name].word} reads ${shellWordsOf(words)} literally, with its braces: to keep the keys of that form, use ${instead}`
}

export function hasQuotedPrefix(texts: readonly string[]): boolean {
  return texts.join(' ').search(QUOTED_WORDS) >= 0
}

/** Adds prefixes to a list, both as an operator types them. */
export function wordsWithPrefixes(
  list: readonly string[] | undefined,
  added: readonly string[],
): string[] {
  return describeList(unionOf(parsePrefixList(list ?? []), parsePrefixList(added))).split(' ')
}
