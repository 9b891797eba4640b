/** The dialog that previews a cluster change and applies it on confirmation. */
import { commandLine } from './commands.ts'
import { byId, draw, onButton, onSubmit, show } from './dom.ts'
import { effectOf, jsonOf, messageOf } from './replies.ts'
import type { Preview } from './snapshot.ts'
import type { Sources } from './sources.ts'
import { tag } from './tree.ts'
import type { ClusterPoller } from './watch.ts'
import { sentence } from './words.ts'

const TITLES: Readonly<Record<string, string>> = {
  'hand-over': 'Transfer leadership',
  remove: 'Remove',
  reshard: 'Reshard',
  'stop-move': 'Stop migration',
}
/** How often the preview is refreshed while the change is not possible. */
const AGAIN_MS = 2_000
const OUTCOMES = { done: 'Done.', never: 'Not done.', unknown: 'Outcome unknown.' }

export function setUpChanges(sources: Sources, watch: ClusterPoller): void {
  const dialog = byId<HTMLDialogElement>('change')
  const count = byId<HTMLInputElement>('count')
  const confirm = byId<HTMLButtonElement>('confirm')
  /** The change being shown. Replies about earlier changes are ignored. */
  let shown = { name: '', server: '', path: '' }

  const preview = async (name: string, server: string) => {
    const query = name === 'reshard' ? { count: count.value } : server ? { server } : {}
    const own = { name, server, path: `/v1/changes/${name}?${new URLSearchParams(query)}` }
    shown = own
    confirm.disabled = true
    if (!count.validity.valid) return draw('effects', `A cluster has 1 to ${count.max} shards.`)
    draw('effects', 'Loading preview…')
    await explain(own)
  }

  const explain = async (own: typeof shown) => {
    const reply = await sources.request(own.path)
    if (shown !== own) return
    const result = reply.status === 200 ? jsonOf<Preview>(reply) : null
    if (!result || result.obstacle !== null) {
      setTimeout(() => shown === own && dialog.open && explain(own), AGAIN_MS)
      const why = sentence(result?.obstacle ?? messageOf(reply))
      return draw(
        'effects',
        tag('p', {}, tag('strong', { class: 'never' }, 'Not possible now. '), why),
      )
    }
    draw(
      'effects',
      tag(
        'ul',
        {},
        result.effects.map((effect) => tag('li', {}, effect)),
      ),
      tag('p', { class: 'dim' }, 'At a terminal: ', commandLine(result.command)),
    )
    confirm.disabled = false
  }

  onButton('data-change', (value) => {
    const [name = '', server = ''] = value.split(' ')
    draw('change-title', TITLES[name] ?? name, server && `: server ${server}`)
    draw('confirm', TITLES[name] ?? name)
    draw('cancel', 'Cancel')
    confirm.className = name === 'remove' ? 'danger' : 'primary'
    const { shards = [], move } = watch.snapshot ?? {}
    count.value = String(move?.count || Math.min(Number(count.max), shards.length + 1))
    show('count-field', name === 'reshard')
    show('confirm', true)
    dialog.showModal()
    void preview(name, server)
  })
  count.addEventListener('input', () => preview('reshard', ''))
  byId('cancel').addEventListener('click', () => dialog.close())

  onSubmit('change-form', async () => {
    const own = shown
    confirm.disabled = true
    show('confirm', false)
    show('count-field', false)
    draw('cancel', 'Close')
    byId('cancel').focus()
    draw('effects', 'In progress. The change continues if you close this dialog.')
    const reply = await sources.request(
      `${own.path}&id=${crypto.getRandomValues(new Uint32Array(2)).join('-')}`,
      { method: 'POST' },
      own.name === 'remove' ? own.server : undefined,
    )
    watch.wake()
    if (shown !== own) return
    const outcome = effectOf(reply)
    draw(
      'effects',
      tag(
        'p',
        {},
        tag('strong', { class: outcome }, OUTCOMES[outcome]),
        ' ',
        sentence(messageOf(reply)),
      ),
    )
    if (outcome !== 'done' && !dialog.open) dialog.showModal()
  })
}
