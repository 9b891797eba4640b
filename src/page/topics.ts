/** Lays out groups of topics as cards. */
import { commandLine } from './commands.ts'
import type { Phrase, SingleServerView, ViewTopic } from './snapshot.ts'
import { type Tree, tag } from './tree.ts'
import { percent } from './words.ts'

export function topicCards(groups: SingleServerView['groups']): Tree {
  return groups.map(({ title, topics }) =>
    tag(
      'section',
      { class: 'card', 'aria-label': title, 'data-key': title },
      tag('div', { class: 'top' }, tag('h2', { tabindex: -1 }, title)),
      tag('dl', {}, topics.map(topicRow)),
    ),
  )
}

function topicRow({ title, value, notes, command, isAlarming, shares, legend }: ViewTopic): Tree {
  return tag(
    'div',
    { class: 'topic', 'data-key': title },
    tag('dt', legend ? { class: legend } : {}, title),
    tag(
      'dd',
      {},
      tag('strong', isAlarming ? { class: 'near' } : {}, value),
      !!shares && memoryBar(shares),
      notes.map(paragraph),
      !!command && commandLine(command),
    ),
  )
}

function memoryBar({ kept, cache }: NonNullable<ViewTopic['shares']>): Tree {
  return tag(
    'svg',
    { 'aria-hidden': 'true' },
    tag('rect', { class: 'kept', width: percent(kept), height: '100%' }),
    tag('rect', { class: 'cache', x: percent(kept), width: percent(cache), height: '100%' }),
  )
}

function paragraph(phrase: Phrase): Tree {
  const parts = phrase.map((part, at) => [
    at > 0 && ' ',
    typeof part === 'string' ? part : tag('code', { class: 'literal', dir: 'ltr' }, part.literal),
  ])
  return tag('p', {}, parts)
}
