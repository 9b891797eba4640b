/** Inputs and valid replies for a live server, a server with a login, and a load balancer. */

import type { Dice } from '../../support/random.ts'
import { randomInput } from './inputs.ts'
import { mutate, rawBytes } from './mutate.ts'
import { findMalformed, findMalformedPacket } from './replies.ts'

export interface Dialect {
  readonly input: (dice: Dice) => string
  readonly findMalformed: (replies: string, input: string) => string | null
  /** Sent after each input, on a new connection. */
  readonly probe: string
  readonly answer: RegExp
}

/** Credentials for the server that requires a login. */
export const USER = 'anna:secret'
const LOGIN = 'set auth 0 0 11\r\nanna secret\r\n'
const LONG_BYTES = [10_000, 200_000] as const

/** A value large enough to wait for client memory, as a request and as a reply. */
function longValue(dice: Dice): string {
  const bytes = dice.integer(...LONG_BYTES)
  return `set long 0 0 ${bytes}\r\n${'x'.repeat(bytes)}\r\nget${' long'.repeat(dice.integer(1, 9))}\r\n`
}

/** The first byte of a connection chooses its protocol. */
function findMalformedReply(replies: string, input: string): string | null {
  return input.startsWith('\x80') ? findMalformedPacket(replies) : findMalformed(replies)
}

export const REQUESTS: Dialect = {
  input: (dice) => (dice.chance(0.02) ? longValue(dice) : randomInput(dice).text),
  findMalformed: findMalformedReply,
  probe: 'version\r\n',
  answer: /^VERSION [\d.]+\r\n$/,
}

export const LOGINS: Dialect = {
  input: (dice) => {
    const login = dice.weighted([
      [6, LOGIN],
      [2, mutate(LOGIN, dice)],
      [1, LOGIN.replace('secret', 'secre7')],
      [1, ''],
    ])
    return login + REQUESTS.input(dice)
  },
  findMalformed: findMalformedReply,
  probe: `${LOGIN}version\r\n`,
  answer: /^STORED\r\nVERSION [\d.]+\r\n$/,
}

const LINES = ['get-servers\r\n', 'status\r\n', 'get-servers\n', 'bogus\r\n', '\r\n', 'get-servers']

export const BALANCER: Dialect = {
  input: (dice) => {
    if (dice.chance(0.1)) return rawBytes(dice)
    const count = dice.chance(0.05) ? 500 : dice.integer(1, 9)
    const text = Array.from({ length: count }, () => dice.pick(LINES)).join('')
    return dice.chance(0.5) ? mutate(text, dice) : text
  },
  findMalformed: (replies) =>
    /^(?:(?:[\x20-\x7e]+\r\n)+?end\r\n)*$/.test(replies)
      ? null
      : `invalid load balancer reply: ${replies.slice(0, 200)}`,
  probe: 'get-servers\r\n',
  answer: /^127\.0\.0\.1:\d+\r\nend\r\n$/,
}
