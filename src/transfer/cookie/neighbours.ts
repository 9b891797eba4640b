/**
 * Derives the entry that keeps a session from the key of that session and the keys beside it. Pure.
 * Keys and prefixes are latin1 strings.
 *
 * A form is the safer entry, because a prefix can also cover the cache that is not there yet. But a prefix
 * that says "session" comes first, because such a prefix outlasts a change of the IDs.
 */
import { type Alphabet, KeyForm } from '../../protocol/programs/key-forms.ts'
import {
  ALNUM_CHARACTERS_MIN,
  isReadable,
  LENGTH_SPREAD,
  SHORT_ID_LENGTH,
} from '../../protocol/programs/key-shapes.ts'
import { type KnownKey, recognizeKey } from '../../protocol/programs/known-keys.ts'
import { SESSION_NAME } from '../../protocol/programs/possible-sessions.ts'
import { ANY_ID } from '../../protocol/programs/session-values.ts'
import { Siblings } from './siblings.ts'
import { type DerivedEntry, type KeyGroup, Tally } from './tally.ts'

/** The narrowest first. */
const ALPHABETS: readonly Alphabet[] = [
  'digits',
  'uuid',
  'hex',
  'base32',
  'alnum',
  'base64url',
  'php64',
]
const ANY_LENGTH = ALPHABETS.map((name) =>
  name === 'uuid' ? (KeyForm.parse('{uuid}') as KeyForm) : new KeyForm('', name, 1, Infinity),
)
const LONG_TOKEN = new RegExp(`[\\w,+/=-]{${SHORT_ID_LENGTH},}`, 'g')
const HEX = /^[0-9a-f]+$/
const DECIMAL = /^\d+$/
/** A number or an ID in a prefix, which may be that of a user. The word before a number is fixed. */
const VARIABLE =
  /(?<=[A-Za-z])\d+(?![A-Za-z0-9])|(?<![A-Za-z0-9])(?![A-Za-z]+\d+(?![A-Za-z0-9]))[A-Za-z]*\d[A-Za-z0-9]*/g
/** Each of these sets one alphabet of 64 characters apart: standard base64, PHP's and base64url. */
const TELLING_CHARACTERS = ['+', ',', '_']
/** Of the keys with other users' prefixes, so many groups are remembered. */
const GROUPS_MAX = 10_000

interface NeighbourGroup extends KeyGroup {
  /** Whether the keys have the session's own prefix, rather than that of another user. */
  readonly isOwn: boolean
  /** Whether their IDs are random, and have the same separators and words around them. */
  readonly isSimilar: boolean
  /** Whether their IDs are also as much like a digest as the session's. */
  readonly isAlike: boolean
  readonly idLength: number
}

export class Neighbours {
  readonly #key: string
  /** The session's key from its ID on. */
  readonly #tail: string
  readonly #spread: number
  /** Matches the prefix, with any numbers in place of its own. */
  readonly #anyUsersPrefix: RegExp
  /** The keys that begin like the session's key, up to its ID. */
  readonly #own: Tally
  /** The keys that begin like the session's key, up to its first number. */
  readonly #common: Tally
  /** The keys of the program's entry, if the program is known. That entry beats any other. */
  readonly #known: Tally | null
  /** The keys with the session's prefix, and the kin with other users' prefixes. */
  readonly #groups = new Map<string, NeighbourGroup>()
  readonly #siblings: Siblings

  constructor(key: string, idStart: number, known: KnownKey | null) {
    const prefix = key.slice(0, idStart)
    const names = prefix.split(VARIABLE)
    this.#key = key
    this.#tail = key.slice(idStart)
    this.#spread = DECIMAL.test(this.#tail) ? LENGTH_SPREAD.decimal : LENGTH_SPREAD.other
    this.#anyUsersPrefix = new RegExp(`^${names.map(RegExp.escape).join('[A-Za-z0-9]+')}`)
    this.#own = new Tally(prefix)
    this.#common = new Tally(names[0] ?? '')
    this.#known = known && new Tally(known.prefix, KeyForm.parse(known.form ?? ''))
    this.#siblings = new Siblings(known ? '' : prefix, (tail) => this.#isKin(tail))
  }

  #isSimilar(tail: string): boolean {
    return outlineOf(tail) === outlineOf(this.#tail) && !isReadable(tail)
  }

  #isKin(tail: string): boolean {
    if (Math.abs(tail.length - this.#tail.length) > this.#spread) return false
    return HEX.test(tail) === HEX.test(this.#tail) && this.#isSimilar(tail)
  }

  /** Call for each key of the store. */
  add(key: string): void {
    const known = this.#known
    if (known?.matches(key)) {
      const isRandom = known.form && !isReadable(key.slice(known.prefix.length))
      known.add(key, isRandom ?? recognizeKey(key) !== null)
    }
    this.#siblings.add(key)
    if (!key.startsWith(this.#common.prefix)) return
    const isOwn = key.startsWith(this.#own.prefix)
    const start = isOwn ? this.#own.prefix : this.#anyUsersPrefix.exec(key)?.[0]
    const tail = key.slice(start?.length ?? key.length)
    const isSimilar = this.#isSimilar(tail)
    for (const tally of [this.#own, this.#common]) tally.add(key, isSimilar)
    if (start === undefined || !(isOwn || this.#isKin(tail))) return
    const isAlike = isSimilar && HEX.test(tail) === HEX.test(this.#tail)
    const hasZero = tail.startsWith('0')
    const alphabet = ANY_LENGTH.findIndex((form) => form.matches(tail))
    const name = `${tail.length} ${alphabet} ${isSimilar} ${isAlike} ${hasZero} ${start}`
    const group = this.#groups.get(name)
    if (group) group.count++
    else if (isOwn || this.#groups.size < GROUPS_MAX)
      this.#groups.set(name, {
        key,
        count: 1,
        isOwn,
        isSimilar,
        isAlike,
        idLength: tail.length,
        ...(!isOwn && { otherPrefix: start }),
      })
  }

  /** The same key of other users, and of the users who may come. */
  get kin(): KeyGroup[] {
    const found = this.#foundKin.filter(({ key }) => this.#known?.matches(key) ?? true)
    if (this.#known) return found
    const hasOtherUsers = found.some(({ isOwn }) => !isOwn)
    const siblings = hasOtherUsers ? [] : (this.#siblings.found?.groups ?? [])
    const form = this.#form(this.#ownKin)?.form
    const isNumber = form?.alphabet === 'digits'
    const mayBeShorter =
      (isNumber || this.#mayHaveOtherLengths) && this.#tail.length > SHORT_ID_LENGTH
    const shorter = this.#key.slice(0, -1)
    const shortest = this.#key.slice(
      0,
      this.#own.prefix.length + (form?.idLength ?? this.#tail.length),
    )
    const later = [
      ...(mayBeShorter ? [shorter, shortest] : []),
      ...(this.#mayHaveOtherCharacters ? TELLING_CHARACTERS.map((each) => shorter + each) : []),
    ]
    return [...found, ...siblings, ...later.map((key) => ({ key, count: 0 }))]
  }

  get #ownKin(): NeighbourGroup[] {
    return this.#foundKin.filter(({ isOwn }) => isOwn)
  }

  /** The keys that are alike, and whose lengths lead to the session's in small steps. */
  get #foundKin(): NeighbourGroup[] {
    const alike = [...this.#groups.values()].filter(({ isAlike }) => isAlike)
    const lengths = alike.map(({ idLength }) => idLength).sort((a, b) => a - b)
    let [min, max] = [this.#tail.length, this.#tail.length]
    for (const length of lengths) if (length <= max + this.#spread) max = Math.max(max, length)
    for (const length of lengths.reverse())
      if (length >= min - this.#spread) min = Math.min(min, length)
    return alike.filter(({ idLength }) => idLength >= min && idLength <= max)
  }

  /** Whether the IDs are too few to show all of their characters. */
  get #areFew(): boolean {
    return keyCountOf(this.#ownKin) * this.#tail.length < ALNUM_CHARACTERS_MIN
  }

  /** An ID in one case may be a number without leading zeros, in base 36 as Jetty's is, or in base 16. */
  get #mayHaveOtherLengths(): boolean {
    const start = this.#own.prefix.length
    if (!HEX.test(this.#tail)) return this.#areFew && /^[a-z0-9]+$/.test(this.#tail)
    return this.#areFew && !this.#ownKin.some(({ key }) => key[start] === '0')
  }

  get #mayHaveOtherCharacters(): boolean {
    const isOpen = ({ key }: KeyGroup): boolean =>
      /^[A-Za-z0-9-]+$/.test(key.slice(this.#own.prefix.length))
    const hasBothCases = /[a-z]/.test(this.#tail) && /[A-Z]/.test(this.#tail)
    return this.#areFew && hasBothCases && this.#ownKin.every(isOpen)
  }

  /** null if no entry can select the session's key without naming an ID. */
  get entry(): DerivedEntry | null {
    if (this.#known) return this.#known.entry(0, false)
    const [own, common] = [this.#own, this.#common]
    const otherUsersCount = common.similarCount - own.similarCount
    const hasOtherUsers = otherUsersCount > 0
    const isUsable = ({ prefix, isShared }: Tally): boolean => prefix !== '' && !isShared
    if (hasOtherUsers && isUsable(common)) return common.entry(0, false)
    // An ID that begins the keys of several sessions, and no other ID, names the installation.
    if (ANY_ID.test(own.prefix) && (hasOtherUsers || own.similarCount < 2)) return null
    const siblings = hasOtherUsers ? null : this.#siblings.found
    if (siblings?.head && isUsable(siblings.head)) return siblings.head.entry(0, false)
    const kin = this.#ownKin
    const form = this.#form(kin)
    const missedCount = keyCountOf(kin.filter(({ key }) => !form?.matches(key)))
    const isFormUnsure =
      !form?.form ||
      missedCount > 0 ||
      this.#mayHaveOtherCharacters ||
      (form.form.idLengthMax > form.form.idLength && !this.#mayHaveOtherLengths)
    const areAllKin = keyCountOf(kin) === own.similarCount
    const prefersPrefix =
      isUsable(own) && (SESSION_NAME.test(own.prefix) || !form || (isFormUnsure && areAllKin))
    const mayMissOthers = !hasOtherUsers && own.similarCount < 2 && own.prefix !== common.prefix
    const othersCount = otherUsersCount + keyCountOf(siblings?.groups ?? [])
    if (form && !prefersPrefix) return form.entry(missedCount + othersCount, mayMissOthers)
    return own.prefix === '' ? null : own.entry(othersCount, mayMissOthers)
  }

  /** An alphabet that is too narrow would miss later sessions, so a few IDs do not rule out a wider alphabet. */
  #form(kin: readonly NeighbourGroup[]): Tally | undefined {
    const candidates = ALPHABETS.flatMap((alphabet) => this.#formOf(alphabet, kin) ?? [])
    const kinCountOf = (form: KeyForm): number =>
      keyCountOf(kin.filter(({ key }) => form.matches(key)))
    const most = Math.max(...candidates.map(kinCountOf))
    const areMany = most * this.#tail.length >= ALNUM_CHARACTERS_MIN
    const form = candidates.find((each) => {
      if (each.alphabet === 'hex' || each.alphabet === 'uuid') return true
      if (kinCountOf(each) < most) return false
      if (each.alphabet === 'base32') return areMany
      return each.alphabet !== 'alnum' || areMany || !/[A-Z]/.test(this.#tail)
    })
    if (!form) return undefined
    const tally = new Tally(form.prefix, form)
    for (const { key, isSimilar, count } of this.#groups.values()) tally.add(key, isSimilar, count)
    return tally
  }

  /** Lengths that vary get room for shorter IDs, and a decimal number also for a longer one. */
  #formOf(alphabet: Alphabet, kin: readonly NeighbourGroup[]): KeyForm | null {
    const { prefix } = this.#own
    const anyLength = new KeyForm(prefix, alphabet, 1, Infinity)
    const lengths = [this.#key, ...kin.map(({ key }) => key)]
      .filter((key) => alphabet !== 'uuid' && anyLength.matches(key))
      .map((key) => key.length - prefix.length)
    const [least, greatest] = [Math.min(...lengths), Math.max(...lengths)]
    const isDecimal = alphabet === 'digits'
    const mayDiffer = this.#mayHaveOtherLengths
    const roomy = Math.max(
      SHORT_ID_LENGTH,
      isDecimal ? greatest - this.#spread : least - this.#spread,
    )
    const min = isDecimal || mayDiffer || least < greatest ? Math.min(least, roomy) : least
    const isWholeDigest = alphabet === 'hex' && greatest % 8 === 0
    const max = greatest + (isDecimal || (mayDiffer && !isWholeDigest) ? LENGTH_SPREAD.other : 0)
    const form = KeyForm.parse(new KeyForm(prefix, alphabet, min, max).text)
    return form?.matches(this.#key) ? form : null
  }
}

export function keyCountOf(groups: readonly KeyGroup[]): number {
  return groups.reduce((sum, { count }) => sum + count, 0)
}

function outlineOf(tail: string): string {
  return tail.replace(LONG_TOKEN, ' ')
}
