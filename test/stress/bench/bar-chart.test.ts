import { expect, test } from 'vitest'
import { drawBars } from '../../../bench/bar-chart.ts'

const attributes = (svg: string, pattern: RegExp) =>
  [...svg.matchAll(pattern)].map(([, one]) => one)

test('bars are proportional to their labelled values, on a rounded axis', () => {
  const svg = drawBars('Keys & servers', 'keys', [
    { name: 'k = 1', bars: [{ name: 'server1', value: 10_000 }] },
    {
      name: 'k = 3',
      bars: [
        { name: 'server1', value: 42_000.4 },
        { name: 'server2', value: 0 },
      ],
    },
  ])
  const [first, second, none] = attributes(svg, /<rect [^>]*width="([\d.]+)"/g).map(Number)
  expect((second ?? 0) / (first ?? 0)).toBeCloseTo(4.2, 2)
  expect(none).toBe(1)
  expect(attributes(svg, /class="tick"[^>]*>([^<]*)</g)).toEqual([
    '0',
    '10,000',
    '20,000',
    '30,000',
    '40,000',
    '50,000',
    'keys',
  ])
  for (const text of ['Keys &amp; servers', 'k = 1', 'k = 3', 'server2', '10,000', '42,000']) {
    expect(svg).toContain(`>${text}</text>`)
  }
})
