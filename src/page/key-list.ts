/** Finds keys by prefix, a page at a time. */
import { byId, draw, onButton, onSubmit, show } from './dom.ts'
import {
  expiryIn,
  KEY_KINDS,
  KEYS_PATH,
  keyPath,
  kindIn,
  LOCAL_NOTE,
  type PageItem,
  read,
} from './items.ts'
import { KeyEditor } from './key-editor.ts'
import { decodeListedKey, keyLabel } from './key-names.ts'
import { setUpNewKey } from './new-key.ts'
import { jsonOf, messageOf } from './replies.ts'
import type { KeyKind } from './snapshot.ts'
import type { Sources } from './sources.ts'
import { tag } from './tree.ts'
import type { ClusterPoller } from './watch.ts'
import { counted, countText, sentence, timeText } from './words.ts'

const PAGE_KEYS = 50
/** Requests per page: if few keys match, a server returns a partial page after a second. */
const REQUESTS_MAX = 10

interface Listed {
  /** null if it is not UTF-8. */
  readonly key: string | null
  readonly path: string
  readonly size: number
  readonly expiresAtMs: number | null
  readonly kind: KeyKind | null
  readonly isGone?: boolean
}

async function lookUp(sources: Sources, key: string): Promise<Listed | null> {
  const path = keyPath(encodeURIComponent(key))
  const { status, headers } = await sources.request(path, { method: 'HEAD' })
  if (status !== 200) return null
  return {
    key,
    path,
    size: Number(headers.get('content-length')),
    expiresAtMs: expiryIn(headers),
    kind: kindIn(headers),
  }
}

function keyOf({ key, path }: Listed): string {
  return key ?? decodeListedKey(path.slice(KEYS_PATH.length))
}

/** @returns a function that clears the results. */
export function setUpKeys(sources: Sources, watch: ClusterPoller): () => void {
  const editor = new KeyEditor(sources, watch)
  let page = { prefix: '', keys: [] as Listed[], next: null as string | null }
  /** The last completed search. The next page may start only after keys that were shown. */
  let drawn = page
  /** The keys on all pages of this search. The scan reaches an exact match a second time. */
  const seen = new Set<string>()
  const isNew = (listed: Listed) => !seen.has(keyOf(listed)) && !!seen.add(keyOf(listed))

  const drawKeys = () => {
    const rows = page.keys.map((listed) => {
      const { path, size, expiresAtMs, kind, isGone } = listed
      const expiry = expiresAtMs === null ? 'never' : timeText(expiresAtMs, watch.nowMs)
      const button = tag(
        'button',
        { type: 'button', class: 'link', 'data-path': path },
        keyLabel(keyOf(listed)),
      )
      const cells = isGone
        ? ['–', '–', 'gone']
        : [countText(size), expiry, kind ? KEY_KINDS[kind].name : '–']
      return tag(
        'tr',
        { 'data-key': path },
        tag('th', { scope: 'row' }, button),
        cells.map((text) => tag('td', { class: 'number' }, text)),
      )
    })
    draw('key-rows', rows)
    show('key-table', rows.length > 0)
  }

  const find = async (prefix: string, after: string | null) => {
    const own: typeof page = { prefix, keys: [], next: after }
    page = own
    if (after === null) seen.clear()
    draw('key-note', 'Searching…')
    // Look up an exact match first: a scan of millions of keys would be slow to reach it.
    const exact = prefix === '' || after ? null : await lookUp(sources, prefix)
    if (page !== own) return
    if (exact && isNew(exact)) own.keys.push(exact)
    drawKeys()
    let note = ''
    for (let left = REQUESTS_MAX; left > 0 && own.keys.length < PAGE_KEYS; left--) {
      const limit = String(PAGE_KEYS - own.keys.length)
      const query = new URLSearchParams({ prefix, limit, ...(own.next ? { after: own.next } : {}) })
      const reply = await read(sources, `/v1/keys?${query}`)
      if (page !== own) return
      const part = reply.status === 200 ? jsonOf<Omit<typeof page, 'prefix'>>(reply) : null
      if (!part) {
        note = `Not read. ${sentence(messageOf(reply))}`
        break
      }
      own.keys.push(...part.keys.filter(isNew))
      own.next = part.next
      const rest = part.next === null ? '' : '; there may be more'
      note = `${counted(own.keys.length, after ? 'more key' : 'key')}${rest}. ${reply.isLocal ? LOCAL_NOTE : ''}`
      if (part.next === null) break
    }
    own.keys.sort((a, b) =>
      keyLabel(keyOf(a)).localeCompare(keyLabel(keyOf(b)), 'en', { numeric: true }),
    )
    drawKeys()
    drawn = own
    draw('key-note', note)
    show('more', own.next !== null)
  }

  onSubmit('find', () => find(byId<HTMLInputElement>('prefix').value, null))
  byId('more').addEventListener('click', () => page === drawn && find(page.prefix, page.next))
  onButton('data-path', (path) => {
    const listed = page.keys.find((key) => key.path === path)
    const onItem = (item: PageItem | null) => {
      const facts = item && {
        size: item.value.length,
        expiresAtMs: item.expiresAtMs,
        kind: item.kind,
      }
      page.keys = page.keys.map((key) =>
        key.path === path ? { ...key, ...facts, isGone: !item } : key,
      )
      drawKeys()
    }
    if (!listed) return
    const name = keyLabel(keyOf(listed))
    const onDeleted = () => {
      page.keys = page.keys.filter((key) => key.path !== path)
      drawKeys()
      draw('key-note', `Deleted ${name}.`)
    }
    void editor.open({ name, path, onItem, onDeleted })
  })
  setUpNewKey(sources, watch, async (key, note) => {
    byId<HTMLInputElement>('prefix').value = key
    await find(key, null)
    if (page.prefix === key) draw('key-note', `Created ${keyLabel(key)}. ${note}`)
  })
  return () => {
    editor.closeIfUnchanged()
    byId<HTMLDialogElement>('new').close()
    page = { prefix: '', keys: [], next: null }
    drawKeys()
    draw('key-note')
    show('more', false)
  }
}
