/** Sends one request, using the page's own scheme. Never throws. */
import { NO_REPLY } from './replies.ts'
import type { SendRequest } from './sources.ts'

/** The path of the page at an address, without the last slash. A reverse proxy may add a path. */
export function basePathAt(address: string): string {
  return address === location.host ? location.pathname.replace(/\/[^/]*$/, '') : ''
}

export const send: SendRequest = async (address, path, question, timeoutMs) => {
  // This header proves the request's origin behind a reverse proxy, keeps a 401 from opening the
  // browser's own login dialog, and keeps a read out of the hit rate.
  const own = address === location.host ? { 'x-requested-with': 'page' } : {}
  const abort = new AbortController()
  const timer = setTimeout(() => abort.abort(), timeoutMs)
  try {
    const response = await fetch(`${location.protocol}//${address}${basePathAt(address)}${path}`, {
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
