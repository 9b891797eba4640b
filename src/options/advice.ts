/**
 * Advice as data, and its text for each kind of server. Pure.
 *
 * Advice that differs between the deployments is an `Advice`. Write a command as `raftcached NAME`, with
 * every required argument, and with placeholders in capitals, because test/unit/advice.test.ts gives the
 * commands in all messages to the real parsers. Where the deployment is unknown, name only flags that both
 * `serve` and `addsrv` take. Name a member of a token cluster by its peer address, because its client
 * address is usually loopback.
 */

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
