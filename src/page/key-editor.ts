/** The dialog that shows, changes and deletes a key. Edits are never discarded without confirmation. */
import { byId, draw, onSubmit, rewind, show } from './dom.ts'
import {
  deleteItem,
  GONE_NOTE,
  KEY_KINDS,
  LOCAL_NOTE,
  type PageItem,
  readItem,
  type Saved,
  saveItem,
  touchItem,
  ttlOf,
} from './items.ts'
import { whyOnlyReading } from './replies.ts'
import type { Sources } from './sources.ts'
import { tag } from './tree.ts'
import { areSame, type Bytes, type Form, isEditableText, parseValue, shownAs } from './values.ts'
import type { ClusterPoller } from './watch.ts'
import { counted, spanText, timeText } from './words.ts'

const OUTCOMES = { done: 'Stored.', never: 'Never stored.', unknown: 'Outcome unknown.' }
const NOT_HEXADECIMAL = 'Write each byte as two hexadecimal digits, such as 0a.'
/** The controls that need the write role. */
const CHANGING = ['save', 'delete', 'ttl-field']

interface Key {
  readonly name: string
  readonly path: string
  /** Called whenever the item is read or saved; with null if it turns out to be gone. */
  readonly onItem: (item: PageItem | null) => void
  readonly onDeleted: () => void
}

export class KeyEditor {
  readonly #sources: Sources
  readonly #watch: ClusterPoller
  readonly #dialog = byId<HTMLDialogElement>('item')
  readonly #field = byId<HTMLTextAreaElement>('value')
  readonly #ttlField = byId<HTMLInputElement>('ttl')
  /** The open key. Replies about any other key are ignored. */
  #key: Key | null = null
  #item: PageItem | null = null
  /** null while the field's content is invalid. */
  #typed: Bytes | null = null
  /** Whether the TTL field holds the user's unsaved input rather than the item's TTL. */
  #isTtlTyped = false
  #form: Form = 'text'
  #isSaving = false
  /** Whether the outcome of a save since the last read is unknown. */
  #isInDoubt = false

  constructor(sources: Sources, watch: ClusterPoller) {
    this.#sources = sources
    this.#watch = watch
    this.#field.addEventListener('input', () => {
      this.#typed = parseValue(this.#form, this.#field.value)
      draw('outcome')
    })
    this.#ttlField.addEventListener('input', () => {
      this.#isTtlTyped = true
      draw('outcome')
    })
    byId('forms').addEventListener('change', ({ target }) =>
      this.#showAs((target as HTMLInputElement).value as Form),
    )
    byId('again').addEventListener(
      'click',
      () => this.#key && this.#mayDrop() && this.open({ ...this.#key }),
    )
    byId('close').addEventListener('click', () => this.#mayDrop() && this.#dialog.close())
    this.#dialog.addEventListener('cancel', (event) => this.#mayDrop() || event.preventDefault())
    onSubmit('item-form', () => this.#save())
    onSubmit('ttl-form', () => this.#touch())
    byId('delete').addEventListener('click', () => this.#delete())
  }

  async open(key: Key): Promise<void> {
    this.#key = key
    this.#item = null
    this.#isInDoubt = false
    draw('item-title', key.name)
    draw('outcome', 'Reading…')
    for (const id of ['item-body', ...CHANGING]) show(id, false)
    this.#isTtlTyped = false
    this.#showTheirs(null)
    if (!this.#dialog.open) this.#dialog.showModal()
    const item = await readItem(this.#sources, key.path)
    if (this.#key !== key) return
    if (item === GONE_NOTE) key.onItem(null)
    if (typeof item === 'string') return draw('outcome', `Not read. ${item}`)
    draw('outcome', item.isLocal && LOCAL_NOTE)
    this.#take(item)
    this.#typed = item.value
    this.#showAs(formFor(item))
    show('item-body', true)
    rewind('value')
  }

  /** Called when the login ends. Unsaved edits stay visible, so that they can be copied. */
  closeIfUnchanged(): void {
    if (!this.#isChanged) this.#dialog.close()
  }

  #take(item: PageItem): void {
    const { value, etag, flags, expiresAtMs, kind } = item
    const ttlS = ttlOf(item)
    this.#item = item
    if (!this.#isTtlTyped) this.#ttlField.value = ttlS === 0 ? '' : String(ttlS)
    this.#key?.onItem(item)
    const facts = {
      Size: counted(value.length, 'byte'),
      Expires:
        expiresAtMs === null
          ? 'never'
          : `${timeText(expiresAtMs, expiresAtMs - 1_000 * ttlS)}, in ${spanText(1_000 * ttlS)}`,
      Version: etag.replaceAll('"', ''),
      Flags: flags,
      ...(kind && { Kind: KEY_KINDS[kind].name }),
    }
    draw(
      'facts',
      Object.entries(facts).map(([name, text]) =>
        tag('div', {}, tag('dt', {}, name), tag('dd', {}, text)),
      ),
    )
  }

  #showAs(form: Form): void {
    if (this.#typed) {
      const { text, whyFixed } = shownAs(form, this.#typed)
      const { snapshot } = this.#watch
      const whyNot = snapshot && whyOnlyReading(snapshot.access)
      this.#form = form
      this.#field.value = text
      this.#field.readOnly = (whyNot ?? whyFixed) !== null
      draw('value-note', [whyFixed, whyNot].join(' '))
      for (const id of CHANGING) show(id, whyNot === null)
    } else draw('outcome', NOT_HEXADECIMAL)
    byId<HTMLInputElement>(`as-${this.#form}`).checked = true
  }

  #showTheirs(item: PageItem | null): void {
    byId<HTMLTextAreaElement>('theirs').value = item ? shownAs(formFor(item), item.value).text : ''
    show('theirs-field', item !== null)
    draw('save', item ? 'Save over theirs' : 'Save')
  }

  async #save(): Promise<void> {
    const key = this.#key
    if (!this.#item) return
    if (this.#isSaving) return draw('outcome', 'The previous save is still in progress.')
    if (!this.#typed) return draw('outcome', NOT_HEXADECIMAL)
    if (this.#isTtlTyped && !this.#ttlField.reportValidity()) return
    const sent = this.#typed
    const ttl = this.#ttlField.value
    const ttlS = this.#isTtlTyped ? Number(ttl) : null
    this.#isSaving = true
    draw('outcome', 'Saving…')
    const { outcome, text, now } = await saveItem(
      this.#sources,
      this.#item,
      sent,
      ttlS,
      this.#watch,
    )
    this.#isSaving = false
    if (this.#key !== key) return
    if (text === GONE_NOTE) key?.onItem(null)
    const doubt =
      outcome === 'never' && this.#isInDoubt && ' The outcome of the previous save is unknown.'
    if (outcome !== 'never') this.#isInDoubt = outcome === 'unknown'
    const isTtlSent = this.#ttlField.value === ttl
    if (outcome === 'done' && isTtlSent) this.#isTtlTyped = false
    const rest = (this.#typed !== sent || !isTtlSent) && ' What you have typed since is not saved.'
    draw('outcome', tag('strong', { class: outcome }, OUTCOMES[outcome]), ' ', text, doubt, rest)
    if (!now) return
    this.#take(now)
    this.#showTheirs(outcome === 'never' ? now : null)
    // Otherwise a second key press would overwrite a value that the user has not seen.
    if (outcome === 'never') byId('theirs').focus()
  }

  async #touch(): Promise<void> {
    const ttl = this.#ttlField.value
    const result = await this.#change('TTL changed.', 'TTL not changed.', (item) =>
      touchItem(this.#sources, item, Number(ttl), this.#watch),
    )
    if (!result?.now) return
    if (this.#ttlField.value === ttl) this.#isTtlTyped = false
    this.#take(result.now)
  }

  async #delete(): Promise<void> {
    const key = this.#key
    if (!key || !confirm(`Delete the key ${key.name}?`)) return
    const result = await this.#change('Deleted.', 'Not deleted.', (item) =>
      deleteItem(this.#sources, item),
    )
    if (result?.outcome !== 'done') return
    this.#item = null
    this.#dialog.close()
    key.onDeleted()
  }

  /** Shows the outcome of a request. @returns null if it was not sent, or another key is open. */
  async #change(
    done: string,
    never: string,
    request: (item: PageItem) => Promise<Saved>,
  ): Promise<Saved | null> {
    const key = this.#key
    if (!this.#item) return null
    if (this.#isSaving) {
      draw('outcome', 'The previous change is still in progress.')
      return null
    }
    this.#isSaving = true
    draw('outcome', 'In progress…')
    const result = await request(this.#item)
    this.#isSaving = false
    if (this.#key !== key) return null
    if (result.text === GONE_NOTE) key?.onItem(null)
    const title = { ...OUTCOMES, done, never }[result.outcome]
    draw('outcome', tag('strong', { class: result.outcome }, title), ' ', result.text)
    return result
  }

  get #isChanged(): boolean {
    if (!this.#item) return false
    return this.#isTtlTyped || !(this.#typed && areSame(this.#typed, this.#item.value))
  }

  #mayDrop(): boolean {
    return !this.#isChanged || confirm('Discard your changes?')
  }
}

function formFor({ value }: PageItem): Form {
  return isEditableText(value) ? 'text' : 'bytes'
}
