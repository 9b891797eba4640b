/** Renders the servers' log events, newest first. Pure. */
import { eventId } from './history.ts'
import type { PageSnapshot } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { timeText } from './words.ts'

const SHOWN_MAX = 200

/** @param search Words that an event must all contain. */
export function eventList({ events, atMs: nowMs }: PageSnapshot, search: string): Tree {
  const words = search.toLowerCase().split(/\s+/)
  const found = events.filter(({ atMs, server, address, level, text }) => {
    const line = `${timeText(atMs, nowMs)} ${server} ${address} ${level} ${text}`.toLowerCase()
    return words.every((word) => line.includes(word))
  })
  const note = (text: string) => tag('li', { class: 'dim' }, text)
  if (found.length === 0)
    return note(events.length === 0 ? 'No events reported.' : 'No matching events.')
  const lines = found.slice(-SHOWN_MAX).map((event) => {
    const { atMs, server, address, level, text } = event
    const time = `${timeText(atMs, nowMs)}.${String(Math.floor(atMs) % 1_000).padStart(3, '0')}`
    const mark =
      level !== 'info' && tag('b', { class: level === 'warn' ? 'near' : 'bad' }, `${level} `)
    return tag(
      'li',
      { 'data-key': eventId(event) },
      tag('time', {}, time),
      ' ',
      tag('code', { title: address }, server),
      ' ',
      tag('span', {}, mark, text),
    )
  })
  return [
    lines.reverse(),
    found.length > SHOWN_MAX && note(`Search to see ${found.length - SHOWN_MAX} older events.`),
  ]
}
