/** Renders the hash ranges that each shard owns, and those that are migrating. Pure. */
import type { PageSnapshot, Range } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { counted, percent } from './words.ts'

const HASHES = 2 ** 32
/** The number of shard colours in page.css. */
const COLOURS = 4
/** The fraction of the bar that a label needs. */
const LABEL_SHARE = 0.05

export function shardsMap({ shards, move }: PageSnapshot): Tree {
  const colour = (shard: number) => `shard-${shard % COLOURS}`
  const segment = (range: Range, shard: number, y: number, height: number, word: string) => {
    const [x, width] = [range[0] / HASHES, shareOf([range])]
    const text = width > 4 * LABEL_SHARE ? `${word} ${shard}` : `${shard}`
    return [
      tag('rect', { class: colour(shard), x: percent(x), width: percent(width), y, height, rx: 4 }),
      width > LABEL_SHARE &&
        tag('text', { x: percent(x + width / 2), y: y + height / 2 + 4 }, text),
    ]
  }
  const parts = move?.parts ?? []
  const hex = (hash: number) => hash.toString(16).padStart(8, '0')
  const bar = tag(
    'svg',
    { class: 'map', height: parts.length > 0 ? 48 : 28, 'aria-hidden': 'true' },
    shards.map(({ shard, ranges }) => ranges.map((range) => segment(range, shard, 0, 28, 'shard'))),
    parts.map(({ range, to }) => segment(range, to, 28, 20, 'to shard')),
  )
  const owners = shards.map(({ shard, ranges, items, leader }) => {
    const keys = items === null ? '' : `, ${counted(items, 'key')}`
    const text = `Shard ${shard}: ${(100 * shareOf(ranges)).toFixed(1)} %${keys}`
    return tag(
      'li',
      { class: colour(shard) },
      text,
      leader === null && tag('b', { class: 'bad' }, ' no leader'),
    )
  })
  const ways = parts.map(({ range, from, to }) => {
    return tag(
      'li',
      {},
      'Hashes ',
      tag('code', {}, range.map(hex).join('–')),
      ` from shard ${from} to shard ${to}`,
    )
  })
  return [
    bar,
    tag('ul', { class: 'legend' }, owners),
    move
      ? tag(
          'p',
          {},
          tag('strong', {}, move.isStopped ? 'Migration stopped: ' : 'Migrating: '),
          `${move.text}.`,
        )
      : tag('p', { class: 'dim' }, 'No migration is in progress.'),
    ways.length > 0 && tag('ul', { class: 'dim' }, ways),
  ]
}

function shareOf(ranges: readonly Range[]): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0) / HASHES
}
