/**
 * What a start forgives in memcached.conf: whatever memcached accepts, and that protects nothing. Pure.
 *
 * People and their templates go on writing that file after a takeover, and an error closes the port.
 * Each rule concerns one option, so the other options of its line still apply.
 */
import type { Command } from 'commander'
import { ITEM_SIZE_BOUNDS } from '../protocol/bounds.ts'
import { parseBytes } from './values.ts'

export type WarnOfLine = (warning: string) => void

/** A value that raftcached accepts, or null to skip the option; and the warning. */
type Repair = readonly [text: string | null, warning: string]

const MEMCACHED_ITEM_BYTES_MAX = 2 ** 30
const HARMLESS_EXTENDED =
  /^((no_)?ext_\w+|temporary_ttl|expirezero_does_not_evict|no_drop_privileges|relaxed_privileges)(=|$)/
/** An option about addresses, logins, TLS, commands, memory or data, even after a typographic dash. */
const PROTECTING =
  /(^|[\s"'=])[-‐‑–—−]+([vdkrL]*[lpsaSYZFXWMmo]|cluster|join|unix|enable|disable|tls|keep|data|extended)/
/** Such a setting without its dash, or the unit of `-m 2 GB`, without which the limit would evict sessions. */
const PROTECTING_WORD = /RAFTCACHED_|ssl_|\bdrop_privileges|^\s*(keep|gi?b?|gig\w*)\b/i
/** A tuning option whose value the shell computes, such as `-t $(nproc)`. */
const COMPUTED_TUNING = /(?<=^|\s)(-[tfnRN]|--threads)[\s=]*("?)(\$\([^()]*\)|`[^`]*`)\2/g

/** By option, for a value that raftcached has refused. null leaves the error. */
const REPAIRS: Readonly<Record<string, (text: string) => Repair | null>> = {
  '-U': (text) =>
    /^\d/.test(text)
      ? [null, '-U has no effect, because raftcached has no UDP: remove the option']
      : null,
  '-I': (text) => {
    const bytes = parseBytes(text)
    if (bytes <= ITEM_SIZE_BOUNDS.max || bytes > MEMCACHED_ITEM_BYTES_MAX) return null
    return [
      `${ITEM_SIZE_BOUNDS.max}`,
      `-I ${text} is read as 16m, the largest size of a value: write -I 16m`,
    ]
  },
  '-m': (text) => {
    const [, digits] = /^\+?(\d+)(?!g)\D*$/i.exec(text) ?? []
    return digits
      ? [digits, `-m ${text} is read as ${digits} megabytes: write only the number`]
      : null
  },
  '-c': (text) =>
    /^[1-9]/.test(text) ? [null, `-c ${text} has no effect: write only digits`] : null,
  '-l': (text) => [
    text.replace(/\btag\[\w+\]:/g, ''),
    'the tags in -l have no effect: remove the tags',
  ],
  '-o': (text) => {
    const options = text.split(/[,\s]+/)
    const skipped = options.filter(
      (each) => HARMLESS_EXTENDED.test(each) || /^idle_timeout=\d+[a-z]+$/.test(each),
    )
    const names = skipped.map((each) => each.split('=')[0])
    return [
      options.filter((each) => !skipped.includes(each)).join(),
      `-o ${names} has no effect as written: remove the option`,
    ]
  },
}

/** Makes a parser repair the values that it would refuse. */
export function tolerateValues(command: Command, warn: WarnOfLine): Command {
  for (const option of command.options) {
    const [parse, repair] = [option.parseArg, REPAIRS[option.short ?? '']]
    if (!parse || !repair) continue
    option.argParser((text: string, before: unknown) => {
      try {
        return parse(text, before)
      } catch (error) {
        const repaired = repair(text)
        if (repaired === null) throw error
        const [value, warning] = repaired
        warn(warning)
        return value === null ? (before ?? 0) : parse(value, before)
      }
    })
  }
  return command
}

/** memcached ignores such text too, but its author believes in a protection. */
export function seemsToProtect(text: string): boolean {
  return PROTECTING.test(text) || PROTECTING_WORD.test(text)
}

/** Whether Debian's start script would not pass the line to memcached. */
export function isSkippedByDebian(line: string): boolean {
  return /^\s*([^-\s]|-[dh])/.test(line)
}

export function withoutComputedTuning(line: string): string {
  return line.replace(COMPUTED_TUNING, '$1 1')
}

/** memcached accepts any unambiguous beginning of a long option. Its own options have a letter too. */
export function withFullName({ options }: Command, word: string): string {
  const [name] = /^--[\w-]+/.exec(word) ?? []
  if (!name || options.some(({ long }) => long === name)) return word
  const [only, other] = options.filter(
    ({ short, long }) => short && long?.replace('_', '-').startsWith(name),
  )
  return only?.long && !other ? word.replace(name, only.long) : word
}
