/** Sends one request, using the page's own scheme. Never throws. */
import { NO_REPLY } from './replies.ts'
import type { Send } from './sources.ts'

export const send: Send = async (address, path, question, timeoutMs) => {
  // Without this header, a same-origin 401 would open the browser's own login dialog.
  const own = address === location.host ? { 'x-requested-with': 'page' } : {}
  const abort = new AbortController()
  const timer = setTimeout(() => abort.abort(), timeoutMs)
  try {
    const response = await fetch(`${location.protocol}//${address}${path}`, {
      ...question,
      headers: { ...question.headers, ...own },
      redirect: 'error',
      signal: abort.signal,
    })
    const { status, headers } = response
    return { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
  } catch {
    return NO_REPLY
  } finally {
    clearTimeout(timer)
  }
}
