/** Renders trees into the DOM. Patching preserves focus, selection and screen reader position. */
import { flatten, type Tag, type Tree } from './tree.ts'

const SVG = 'http://www.w3.org/2000/svg'

export function byId<T extends HTMLElement = HTMLElement>(id: string): T {
  const element = document.getElementById(id)
  if (!element) throw new Error(`index.html has no #${id}`)
  return element as T
}

export function draw(id: string, ...trees: Tree[]): void {
  drawInto(byId(id), flatten(trees))
}

export function show(id: string, isShown: boolean): void {
  byId(id).hidden = !isShown
}

/** For new contents, whose beginning the user would otherwise miss. It must be visible. */
export function rewind(id: string): void {
  byId(id).scrollTop = 0
}

export function onSubmit(id: string, handle: () => void): void {
  byId(id).addEventListener('submit', (event) => {
    event.preventDefault()
    handle()
  })
}

/** Handles clicks on any current or future button with this attribute, passing its value. */
export function onButton(attribute: string, handle: (value: string) => void): void {
  document.addEventListener('click', ({ target }) => {
    const value = (target as Element).closest('button')?.getAttribute(attribute)
    if (typeof value === 'string') handle(value)
  })
}

/** Moves focus to the section title when the focused button disappears, even behind a dialog. */
export function keepFocus(): void {
  let last: { element: Element; title: HTMLElement } | null = null
  document.addEventListener('focusin', ({ target }) => {
    const element = target as Element
    const title = element.closest('section')?.querySelector('h2')
    if (!element.closest('dialog')) last = title ? { element, title } : null
  })
  new MutationObserver(() => {
    // While a dialog is open, elements behind it cannot receive focus.
    if (last && (!last.element.isConnected || last.element.closest('[hidden]')))
      last.title.focus({ preventScroll: true })
  }).observe(document.body, { subtree: true, childList: true, attributeFilter: ['hidden', 'open'] })
}

function drawInto(parent: Element, children: readonly (Tag | string)[]): void {
  const old = [...parent.childNodes]
  const nodes = children.map((child) => {
    const at = old.findIndex((node) => fits(node, child))
    const node = (at !== -1 && old.splice(at, 1)[0]) || create(parent, child)
    if (typeof child !== 'string') update(node as Element, child)
    else if (node.nodeValue !== child) node.nodeValue = child
    return node
  })
  for (const node of old) node.remove()
  let next = parent.firstChild
  for (const node of nodes) {
    if (node === next) next = node.nextSibling
    else parent.insertBefore(node, next)
  }
}

function fits(node: Node, child: Tag | string): boolean {
  if (typeof child === 'string') return node instanceof Text
  if (!(node instanceof Element) || node.localName !== child.name) return false
  return node.getAttribute('data-key') === (child.attributes['data-key']?.toString() ?? null)
}

function create(parent: Element, child: Tag | string): ChildNode {
  if (typeof child === 'string') return new Text()
  return document.createElementNS(child.name === 'svg' ? SVG : parent.namespaceURI, child.name)
}

function update(element: Element, { attributes, children }: Tag): void {
  for (const name of element.getAttributeNames()) {
    if (!(name in attributes)) element.removeAttribute(name)
  }
  for (const [name, value] of Object.entries(attributes)) {
    if (element.getAttribute(name) !== String(value)) element.setAttribute(name, String(value))
  }
  drawInto(element, children)
}
