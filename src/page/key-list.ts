/** Finds keys by prefix, a page at a time. */
import { byId, draw, onButton, onSubmit, rewind, show } from './dom.ts'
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

interface KeyPage {
  readonly prefix: string
  /** The cursor at which each page after the first begins, up to this page. */
  readonly cursors: readonly string[]
  keys: Listed[]
  next: string | null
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
  let page: KeyPage = { prefix: '', cursors: [], keys: [], next: null }
  /** The last completed search. The next page may start only after keys that were shown. */
  let drawn = page
  /** The exact match on the first page, which the scan reaches a second time. */
  let exact: Listed | null = null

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

  const find = async (prefix: string, cursors: readonly string[] = []) => {
    const after = cursors.at(-1) ?? null
    const own: KeyPage = { prefix, cursors, keys: [], next: after }
    page = own
    draw('key-note', 'Searching…')
    // Look up an exact match first: a scan of millions of keys would be slow to reach it.
    const found = prefix === '' || after ? null : await lookUp(sources, prefix)
    if (page !== own) return
    if (!after) exact = found
    if (found) own.keys.push(found)
    drawKeys()
    let note = ''
    for (let left = REQUESTS_MAX; left > 0 && own.keys.length < PAGE_KEYS; left--) {
      const limit = String(PAGE_KEYS - own.keys.length)
      const query = new URLSearchParams({ prefix, limit, ...(own.next ? { after: own.next } : {}) })
      const reply = await read(sources, `/v1/keys?${query}`)
      if (page !== own) return
      const part = reply.status === 200 ? jsonOf<Pick<KeyPage, 'keys' | 'next'>>(reply) : null
      if (!part) {
        note = `Not read. ${sentence(messageOf(reply))}`
        break
      }
      own.keys.push(...part.keys.filter(({ key }) => key !== exact?.key))
      own.next = part.next
      const rest = part.next === null ? '' : '; there may be more'
      note = `${counted(own.keys.length, after ? 'more key' : 'key')}${rest}. ${reply.isLocal ? LOCAL_NOTE : ''}`
      if (part.next === null) break
    }
    own.keys.sort((a, b) =>
      keyLabel(keyOf(a)).localeCompare(keyLabel(keyOf(b)), 'en', { numeric: true }),
    )
    drawKeys()
    rewind('key-table')
    drawn = own
    draw('key-note', note)
    show('back', after !== null)
    show('more', own.next !== null)
  }

  onSubmit('find', () => find(byId<HTMLInputElement>('prefix').value))
  const turn = async (cursors: readonly string[]) => {
    if (page !== drawn) return
    await find(page.prefix, cursors)
    byId('key-table').scrollIntoView({ block: 'nearest' })
  }
  byId('back').addEventListener('click', () => turn(page.cursors.slice(0, -1)))
  // After a failed read, `next` is still the cursor of this page.
  byId('more').addEventListener(
    'click',
    () => page.next && turn([...new Set([...page.cursors, page.next])]),
  )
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
    await find(key)
    if (page.prefix === key) draw('key-note', `Created ${keyLabel(key)}. ${note}`)
  })
  return () => {
    editor.closeIfUnchanged()
    byId<HTMLDialogElement>('new').close()
    page = { prefix: '', cursors: [], keys: [], next: null }
    drawKeys()
    draw('key-note')
    for (const id of ['back', 'more']) show(id, false)
  }
}
