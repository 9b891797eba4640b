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
  SHORT_ID_LENGTH,
} from '../../protocol/programs/key-shapes.ts'
import { SESSION_NAME } from '../../protocol/programs/possible-sessions.ts'
import { ANY_ID } from '../../protocol/programs/session-values.ts'
import { FOREIGN_SHARE_MAX } from '../memcached/key-groups.ts'

/** The narrowest first. */
const ALPHABETS: readonly Alphabet[] = ['hex', 'base32', 'alnum', 'base64url', 'php64']
const LONG_TOKEN = new RegExp(`[\\w,+/=-]{${SHORT_ID_LENGTH},}`, 'g')
const HEX = /^[0-9a-f]+$/
/** An ID that is a number loses its leading zeros. */
const LENGTH_SPREAD_MAX = 3
/** A number or an ID in a prefix, which may be that of a user. */
const VARIABLE = /[A-Za-z0-9]*\d[A-Za-z0-9]*/g

export interface DerivedEntry {
  readonly prefix: string
  /** Present if the entry is this form, instead of the prefix. */
  readonly form?: string
  /** How many keys the entry matches. */
  readonly count: number
  /** Whether some of those keys do not look like the session's key. */
  readonly isShared: boolean
  /** How many keys that look like the session's key the entry misses. */
  readonly missedCount: number
  /** Whether the entry has a number that may differ for other users. */
  readonly mayMissOthers: boolean
}

class Tally {
  readonly prefix: string
  readonly form: KeyForm | null
  similarCount = 0
  foreignCount = 0

  constructor(prefix: string, form: KeyForm | null = null) {
    this.prefix = prefix
    this.form = form
  }

  get isShared(): boolean {
    return this.foreignCount > FOREIGN_SHARE_MAX * this.similarCount
  }
}

export class Neighbours {
  /** The session's key from its ID on. */
  readonly #tail: string
  /** Matches the prefix, with any numbers in place of its own. */
  readonly #anyUsersPrefix: RegExp
  /** The keys that begin like the session's key, up to its ID. */
  readonly #own: Tally
  /** The keys that begin like the session's key, up to its first number. */
  readonly #common: Tally
  readonly #forms: readonly Tally[]
  /** The similar keys of `#own` whose IDs are about as long as the session's, and as much like a digest. */
  #kinCount = 0

  constructor(key: string, idStart: number) {
    const prefix = key.slice(0, idStart)
    const names = prefix.split(VARIABLE)
    this.#tail = key.slice(idStart)
    this.#anyUsersPrefix = new RegExp(`^${names.map(escaped).join('[A-Za-z0-9]+')}`)
    this.#own = new Tally(prefix)
    this.#common = new Tally(names[0] ?? '')
    this.#forms = ALPHABETS.flatMap((alphabet) => {
      const form = KeyForm.parse(`${prefix}{${alphabet}:${this.#tail.length}}`)
      return form?.matches(key) ? new Tally(prefix, form) : []
    })
  }

  /** Call for each key of the store. */
  add(key: string): void {
    if (!key.startsWith(this.#common.prefix)) return
    const { prefix } = this.#own
    const start = key.startsWith(prefix) ? prefix : this.#anyUsersPrefix.exec(key)?.[0]
    const tail = key.slice(start?.length ?? key.length)
    const isSimilar = outlineOf(tail) === outlineOf(this.#tail) && !isReadable(tail)
    if (isSimilar && start === prefix && areKin(tail, this.#tail)) this.#kinCount++
    for (const tally of [this.#own, this.#common, ...this.#forms]) {
      if (tally.form ? tally.form.matches(key) : key.startsWith(tally.prefix))
        tally[isSimilar ? 'similarCount' : 'foreignCount']++
    }
  }

  /** null if no entry can select the session's key without naming an ID. */
  get entry(): DerivedEntry | null {
    const [own, common] = [this.#own, this.#common]
    const otherUsersCount = common.similarCount - own.similarCount
    const hasOtherUsers = otherUsersCount > 0
    const isUsable = ({ prefix, isShared }: Tally): boolean => prefix !== '' && !isShared
    const isCommon = hasOtherUsers && isUsable(common)
    // An ID that begins the keys of several sessions, and no other ID, names the installation.
    if (!isCommon && ANY_ID.test(own.prefix) && (hasOtherUsers || own.similarCount < 2)) return null
    const form = this.#form()
    const missedCount = Math.max(0, this.#kinCount - (form?.similarCount ?? 0))
    const isFormNarrow = !form || (missedCount > 0 && this.#kinCount === own.similarCount)
    const prefersPrefix = isUsable(own) && (SESSION_NAME.test(own.prefix) || isFormNarrow)
    const chosen = isCommon ? common : prefersPrefix ? own : (form ?? own)
    if (!chosen.form && chosen.prefix === '') return null
    const isAlone = own.similarCount < 2 && own.prefix !== common.prefix
    return {
      prefix: chosen.prefix,
      ...(chosen.form && { form: chosen.form.text }),
      count: chosen.similarCount + chosen.foreignCount,
      isShared: chosen.isShared,
      missedCount: (chosen.form ? missedCount : 0) + (isCommon ? 0 : otherUsersCount),
      mayMissOthers: !hasOtherUsers && isAlone,
    }
  }

  /** An alphabet that is too narrow would miss later sessions, so a few IDs do not rule out a wider alphabet. */
  #form(): Tally | undefined {
    const most = Math.max(...this.#forms.map(({ similarCount }) => similarCount))
    const areMany = most * this.#tail.length >= ALNUM_CHARACTERS_MIN
    return this.#forms.find(({ form, similarCount }) => {
      if (form?.alphabet === 'hex') return true
      if (similarCount < most) return false
      if (form?.alphabet === 'base32') return areMany
      return form?.alphabet !== 'alnum' || areMany || !/[A-Z]/.test(this.#tail)
    })
  }
}

function areKin(a: string, b: string): boolean {
  return Math.abs(a.length - b.length) <= LENGTH_SPREAD_MAX && HEX.test(a) === HEX.test(b)
}

function outlineOf(tail: string): string {
  return tail.replace(LONG_TOKEN, ' ')
}

function escaped(text: string): string {
  return text.replace(/[^\w]/g, '\\$&')
}
