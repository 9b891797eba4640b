import { expect, test } from 'vitest'
import type { ClientHold } from '../../../src/procedures/holds/hold.ts'
import { forecastLoss, makeLastPass } from '../../../src/procedures/last-pass.ts'
import type { ProcedureRun } from '../../../src/procedures/run.ts'
import type { Transfer } from '../../../src/procedures/transfer.ts'

interface Timing {
  readonly rehearsalMs?: number
  /** For each pass under a hold. */
  readonly heldMs?: number[]
  readonly extensionMs?: number
  readonly lateReplies?: number
  readonly scope?: string
  readonly isLoginLossAccepted?: boolean
  readonly why?: string
  readonly isLossAccepted?: boolean
}

/** Makes a last pass in which every step takes the given time. */
async function trace({
  rehearsalMs = 10,
  heldMs = [],
  extensionMs = 0,
  why,
  lateReplies = 0,
  scope = 'all',
  ...rest
}: Timing) {
  const steps: string[] = []
  let nowMs = 0
  const step = async (name: string, ms = 0) => {
    steps.push(name)
    nowMs += ms
  }
  const run = {
    io: {
      clock: { wallMs: () => nowMs, monotonicMs: () => nowMs },
      timers: { after: (_: number, resume: () => void) => resume() },
    },
    host: {
      readFile: async () => Buffer.from('{"procedure":"takeover","origin":"memcached"}'),
      writeFile: async () => {},
    },
    operator: { say: () => {}, confirm: () => step('ask') },
  }
  const transfer = {
    listedMs: 0,
    async converge() {
      const startMs = nowMs
      transfer.listedMs = startMs
      await step('converge', rehearsalMs)
      return { scope, startMs, durationMs: rehearsalMs }
    },
    pass: () => step('pass', heldMs.shift()),
  }
  const hold: ClientHold = {
    whyImpossible: async () => why ?? null,
    begin: () => step('hold').then(() => null),
    extend: () => step('extend', extensionMs).then(() => lateReplies-- <= 0),
    release: () => step('release'),
  }
  const last = await makeLastPass(run as unknown as ProcedureRun, transfer as unknown as Transfer, {
    hold,
    ...rest,
  })
  return { steps: steps.join(' '), isLossless: last.lossFromMs > nowMs }
}

test('a pass that ends within its hold loses nothing', async () => {
  expect(await trace({})).toEqual({ steps: 'converge hold pass extend', isLossless: true })
})

test('a pass that outlasts its hold is repeated', async () => {
  expect(await trace({ heldMs: [500] })).toEqual({
    steps: 'converge hold pass release converge hold pass extend',
    isLossless: true,
  })
})

test('an extension that comes too late does not count', async () => {
  expect(await trace({ extensionMs: 500 })).toEqual({
    steps: `${'converge hold pass extend release '.repeat(3)}ask converge`,
    isLossless: false,
  })
})

test.each([
  [450, 'converge converge converge ask converge'],
  [1_100, 'converge ask converge'],
])('nobody is held for a pass of %i ms, and the operator decides', async (rehearsalMs, steps) => {
  expect(await trace({ rehearsalMs })).toEqual({ steps, isLossless: false })
})

test('an operator who has accepted a loss is not asked again', async () => {
  expect((await trace({ why: 'no firewall' })).steps).toBe('ask converge')
  expect((await trace({ why: 'no firewall', isLossAccepted: true })).steps).toBe('converge')
})

test.each([
  ['a small cache', null, 50, 1_000, null, false],
  [
    'a large cache',
    null,
    7_000,
    1_000,
    /^The old server .* new keys of .* 7 s, such as logins.$/,
    false,
  ],
  ['many sessions', null, 2_000, 1_000_000, /^The switch .* 2 s, .* takes longer.$/, true],
  ['a machine without a hold', 'of this', 50, 1_000, /last moment, .* because of this.$/, true],
])('the plan states the window of %s', (_, why, listingMs, keyCount, text, isOfAllWrites) => {
  expect(forecastLoss(why, listingMs, keyCount)).toMatchObject({
    text: text && expect.stringMatching(text),
    isOfAllWrites,
  })
})

test('a hold that a late reply has ended is repeated', async () => {
  expect(await trace({ lateReplies: 1 })).toEqual({
    steps: 'converge hold pass extend release converge hold pass extend',
    isLossless: true,
  })
})

test('the operator is asked before a pass that misses new keys, unless the plan has said so', async () => {
  expect((await trace({ scope: 'known' })).steps).toBe(
    'converge converge ask converge hold pass extend',
  )
  expect((await trace({ scope: 'known', isLoginLossAccepted: true })).steps).toBe(
    'converge hold pass extend',
  )
})
