import { expect, test } from 'vitest'
import { parseStat, parseStats } from '../../../../src/protocol/memcached/stat-lines.ts'

test.each([
  ['STAT pid 7', ['pid', '7']],
  ['STAT keep a: b:', ['keep', 'a: b:']],
  ['STAT empty ', ['empty', '']],
  ['STAT empty', ['empty', '']],
  ['STAT \xc3\xa0 \u2028', ['\xc3\xa0', '\u2028']],
  ['STAT ', null],
  ['STATS a 1', null],
  ['END', null],
])('%j is parsed as %j', (line, stat) => {
  expect(parseStat(line)).toEqual(stat)
})

test('other lines of a reply are skipped', () => {
  expect([...parseStats(['STAT pid 7', 'END', ''])]).toEqual([['pid', '7']])
})
