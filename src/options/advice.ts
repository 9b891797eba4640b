/** Advice as data, and its text for each kind of server; see docs/internals/architecture.md. Pure. */

import { shellWord } from '../protocol/words.ts'
import { flagOf, optionNamed, type ServerFlags } from './table.ts'

/**
 * `standalone` is `serve` alone, and `token` is `serve --cluster`. `peers` is `serve --peers`, which gets the
 * advice of `token` unless it has its own. A `dedicated` server has load balancers: it is `addsrv` or
 * `serve --join`, which a status does not distinguish.
 */
export const SERVER_KINDS = ['standalone', 'token', 'peers', 'dedicated'] as const
export type ServerKind = (typeof SERVER_KINDS)[number]

export type Advice =
  | string
  /** A subcommand of `raftcached`, and its arguments. */
  | { readonly command: readonly string[] }
  /** An option of the server, by its name. */
  | { readonly option: keyof ServerFlags }
  | { readonly parts: readonly Advice[] }
  | ({ readonly otherwise: Advice } & { readonly [Kind in ServerKind]?: Advice })

/** A template tag that joins text, commands and options. */
export function advise(texts: TemplateStringsArray, ...values: readonly Advice[]): Advice {
  return { parts: texts.flatMap((text, at) => [text, values[at] ?? '']) }
}

export function subcommand(...words: readonly string[]): Advice {
  return { command: words }
}

export const MEMORY_OPTION: Advice = { option: 'memoryLimit' }
export const CONNECTIONS_OPTION: Advice = { option: 'maxConnections' }

export function renderAdvice(advice: Advice, kind: ServerKind): string {
  if (typeof advice === 'string') return advice
  if ('command' in advice) return ['raftcached', ...advice.command.map(shellWord)].join(' ')
  if ('option' in advice) return spellingOf(advice.option, kind)
  if ('parts' in advice) return advice.parts.map((part) => renderAdvice(part, kind)).join('')
  const inherited = kind === 'peers' ? advice.token : undefined
  return renderAdvice(advice[kind] ?? inherited ?? advice.otherwise, kind)
}

function spellingOf(name: keyof ServerFlags, kind: ServerKind): string {
  const ofServe = flagOf('serve', name)
  if (kind !== 'dedicated') return ofServe
  const { long } = optionNamed('addsrv', name)
  const isShared = optionNamed('serve', name).long === long
  return isShared ? long : `${long} (${ofServe} for raftcached serve)`
}
