/** Shows what is stored by key prefix, on request: the leaders examine many items for it. */
import { byId, draw, rewind } from './dom.ts'
import { keyLabel } from './key-names.ts'
import { jsonOf, messageOf } from './replies.ts'
import type { Sources } from './sources.ts'
import { type Tree, tag } from './tree.ts'
import { counted, countText, sentence, spanText } from './words.ts'

/** Older figures are greyed out. */
const FRESH_MS = 60_000

/** The reply of `/v1/usage`. */
interface Usage {
  readonly items: number
  readonly bytes: number
  readonly isSampled: boolean
  readonly examinedItems: number
  readonly prefixes: readonly { prefix: string; items: number; bytes: number; isKept: boolean }[]
  readonly largest: readonly { key: string; valueBytes: number; isKept: boolean }[]
}

/** @returns a function that clears the results, and one to call after each poll. */
export function setUpUsage(sources: Sources) {
  let requestCount = 0
  let measuredMs: number | null = null
  const drawUsageAge = () => {
    const ageMs = Date.now() - (measuredMs ?? Date.now())
    draw('usage-age', measuredMs !== null && `measured ${spanText(ageMs)} ago`)
    byId('usage-tables').classList.toggle('stale', ageMs > FRESH_MS)
  }
  const show = (note: string, tables: Tree = null) => {
    draw('usage-note', note)
    draw('usage-tables', tables)
    byId('usage-tables').hidden = tables === null
    rewind('usage-tables')
    drawUsageAge()
  }
  byId('measure').addEventListener('click', async () => {
    const own = ++requestCount
    draw('usage-note', 'Measuring…')
    const reply = await sources.request('/v1/usage')
    if (own !== requestCount) return
    const usage = reply.status === 200 ? jsonOf<Usage>(reply) : null
    measuredMs = usage && Date.now()
    if (usage) show(noteOf(usage), usage.items > 0 ? tablesOf(usage) : null)
    else show(`Not measured. ${sentence(messageOf(reply))}`)
  })
  const forgetUsage = () => {
    requestCount++
    measuredMs = null
    show('')
  }
  return { forgetUsage, drawUsageAge }
}

function noteOf({ items, bytes, isSampled, examinedItems }: Usage): string {
  const sampled = isSampled ? ` Estimated from a sample of ${countText(examinedItems)}.` : ''
  return `${counted(items, 'item')} in ${counted(bytes, 'byte')}.${sampled}`
}

function tablesOf({ prefixes, largest, isSampled }: Usage): Tree {
  const kindOf = (isKept: boolean) => (isKept ? 'kept' : 'cached')
  return [
    tableOf(
      ['Prefix', 'Items', 'Bytes', 'Kind'],
      prefixes.map(({ prefix, items, bytes, isKept }) => {
        return [prefix || '(other keys)', countText(items), countText(bytes), kindOf(isKept)]
      }),
    ),
    tableOf(
      [isSampled ? 'Largest items of the sample' : 'Largest items', 'Bytes', 'Kind'],
      largest.map(({ key, valueBytes, isKept }) => [key, countText(valueBytes), kindOf(isKept)]),
    ),
  ]
}

function tableOf([first = '', ...titles]: readonly string[], rows: readonly string[][]): Tree {
  const head = titles.map((title) => tag('th', { scope: 'col', class: 'number' }, title))
  const body = rows.map(([name = '', ...cells]) => {
    const numbers = cells.map((text) => tag('td', { class: 'number' }, text))
    return tag('tr', {}, tag('th', { scope: 'row' }, keyLabel(name)), numbers)
  })
  return tag(
    'table',
    {},
    tag('thead', {}, tag('tr', {}, tag('th', { scope: 'col' }, first), head)),
    tag('tbody', {}, body),
  )
}
