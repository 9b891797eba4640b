/** The list of what servers have logged, the newest first. Pure. */
import { nameOf } from './history.ts'
import type { Snapshot } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { timeText } from './words.ts'

const SHOWN_MAX = 200

/** @param search Words, all of which an event has to have. */
export function eventList({ events, atMs: nowMs }: Snapshot, search: string): Tree {
  const words = search.toLowerCase().split(/\s+/)
  const found = events.filter(({ atMs, server, address, level, text }) => {
    const line = `${timeText(atMs, nowMs)} ${server} ${address} ${level} ${text}`.toLowerCase()
    return words.every((word) => line.includes(word))
  })
  const note = (text: string) => tag('li', { class: 'dim' }, text)
  if (found.length === 0)
    return note(events.length === 0 ? 'No server has told any.' : 'No event has these words.')
  const lines = found.slice(-SHOWN_MAX).map((event) => {
    const { atMs, server, address, level, text } = event
    const time = `${timeText(atMs, nowMs)}.${String(Math.floor(atMs) % 1_000).padStart(3, '0')}`
    const mark =
      level !== 'info' && tag('b', { class: level === 'warn' ? 'near' : 'bad' }, `${level} `)
    return tag(
      'li',
      { 'data-key': nameOf(event) },
      tag('time', {}, time),
      ' ',
      tag('code', { title: address }, server),
      ' ',
      tag('span', {}, mark, text),
    )
  })
  return [
    lines.reverse(),
    found.length > SHOWN_MAX && note(`A search finds ${found.length - SHOWN_MAX} older ones too.`),
  ]
}
