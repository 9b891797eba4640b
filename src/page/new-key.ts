/** The dialog that creates a key. It never replaces an existing one. */
import { byId, draw, onSubmit } from './dom.ts'
import { createItem, keyPath } from './items.ts'
import { whyNoName } from './key-names.ts'
import type { Sources } from './sources.ts'
import { tag } from './tree.ts'
import type { ClusterPoller } from './watch.ts'

const OUTCOMES = { done: 'Created.', never: 'Not created.', unknown: 'Outcome unknown.' }

export function setUpNewKey(
  sources: Sources,
  watch: ClusterPoller,
  onCreated: (key: string, note: string) => void,
): void {
  const dialog = byId<HTMLDialogElement>('new')
  const name = byId<HTMLInputElement>('new-name')
  const say = (outcome: keyof typeof OUTCOMES, text: string) =>
    draw('new-outcome', tag('strong', { class: outcome }, OUTCOMES[outcome]), ' ', text)
  let isCreating = false
  byId('new-key').addEventListener('click', () => {
    name.value ||= watch.snapshot?.access.prefix ?? ''
    draw('new-outcome')
    dialog.showModal()
  })
  byId('new-cancel').addEventListener('click', () => dialog.close())
  onSubmit('new-form', async () => {
    if (isCreating) return
    const key = name.value
    const whyNot = whyNoName(key)
    if (whyNot !== null) return say('never', whyNot)
    isCreating = true
    draw('new-outcome', 'Creating…')
    const value = new TextEncoder().encode(byId<HTMLTextAreaElement>('new-value').value)
    const ttlS = Number(byId<HTMLInputElement>('new-ttl').value)
    const path = keyPath(encodeURIComponent(key))
    const { outcome, text } = await createItem(sources, path, new Uint8Array(value), ttlS)
    isCreating = false
    say(outcome, text)
    if (outcome !== 'done') return dialog.open || dialog.showModal()
    byId<HTMLFormElement>('new-form').reset()
    dialog.close()
    onCreated(key, text)
  })
}
