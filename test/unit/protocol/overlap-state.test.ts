import { expect, test } from 'vitest'
import { decodeOverlap, encodeRunning, encodeState } from '../../../src/protocol/overlap-state.ts'

test('the last state counts', () => {
  expect(decodeOverlap(encodeRunning(42))).toEqual({ pid: 42, state: 'running' })
  const text = encodeRunning(42) + encodeState('preload')
  expect(decodeOverlap(text)).toEqual({ pid: 42, state: 'preload' })
})

test.each(['', 'released\n', '1\n', '-1\nrunning\n'])('%j names no process', (text) => {
  expect(decodeOverlap(text)).toBeNull()
})
