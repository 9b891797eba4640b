/** Fuzzer inputs as latin1: valid conversations, mutated conversations and raw bytes. */

import type { Dice } from '../../support/random.ts'
import { mutate, rawBytes } from './mutate.ts'
import { countOf, render, SAMPLE, textOf } from './request.ts'
import { randomRequest } from './requests.ts'
import { EVERYTHING, type Features } from './words.ts'

export interface Input {
  readonly text: string
  /** The number of requests, if all are complete and none closes the connection; else null. */
  readonly count: number | null
}

/** Near-maximum values take a thousand times as long as others. */
const MODEST: Features = { ...EVERYTHING, big: false }
const REQUESTS_MAX = 5

export function randomInput(dice: Dice): Input {
  if (dice.chance(0.05)) return { text: rawBytes(dice), count: null }
  const taste = dice.chance(0.0005) ? EVERYTHING : MODEST
  const requests = Array.from({ length: dice.integer(1, REQUESTS_MAX) }, () =>
    randomRequest(dice, taste),
  )
  const text = render(requests.map(textOf).join(''), SAMPLE)
  if (dice.chance(0.5)) return { text: mutate(text, dice), count: null }
  const isInStep = requests.every(({ framing }) => framing === 'tight')
  return { text, count: isInStep ? requests.reduce((sum, one) => sum + countOf(one), 0) : null }
}
