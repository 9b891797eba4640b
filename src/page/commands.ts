/** Shows command lines with a button that copies them. */
import { draw } from './dom.ts'
import { type Tree, tag, unbrokenWords } from './tree.ts'

/** The last copy, which is kept here because each poll redraws the button. */
let last: { readonly command: string; readonly label: string } | null = null

export function commandLine(command: string): Tree {
  const label = last?.command === command ? last.label : 'Copy'
  return tag(
    'span',
    { class: 'command', 'data-key': command },
    tag('code', {}, unbrokenWords(command)),
    tag('button', { type: 'button', title: command }, label),
  )
}

export function setUpCopying(): void {
  document.addEventListener('click', async ({ target }) => {
    const button = (target as Element).closest('.command > button')
    const code = button?.previousElementSibling
    if (!button || !code) return
    const isCopied = await copy(code)
    const own = { command: code.textContent ?? '', label: isCopied ? 'Copied' : 'Press Ctrl+C' }
    last = own
    button.textContent = own.label
    draw('copy-note', own.label)
    const reset = () => {
      if (last !== own) return
      last = null
      button.textContent = 'Copy'
      draw('copy-note')
    }
    button.addEventListener('blur', reset, { once: true })
  })
}

/** @returns false if the browser refuses. The text is then selected, for the user to copy. */
async function copy(code: Element): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(code.textContent ?? '')
    return true
  } catch {
    // Over plain HTTP, only localhost has navigator.clipboard.
    getSelection()?.selectAllChildren(code)
    return document.execCommand('copy')
  }
}
