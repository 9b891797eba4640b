/** Sends one request, using the page's own scheme. Never throws. */
import { NO_REPLY } from './replies.ts'
import type { Send } from './sources.ts'

export const send: Send = async (address, path, question, timeoutMs) => {
  const isOwn = address === location.host
  // A reverse proxy may serve the page below a path.
  const base = isOwn ? location.pathname.replace(/\/[^/]*$/, '') : ''
  // This header proves the request's origin behind a reverse proxy, and keeps a 401 from opening the
  // browser's own login dialog.
  const own = isOwn ? { 'x-requested-with': 'page' } : {}
  const abort = new AbortController()
  const timer = setTimeout(() => abort.abort(), timeoutMs)
  try {
    const response = await fetch(`${location.protocol}//${address}${base}${path}`, {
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
