/**
 * The URL of a key. Pure.
 *
 * Clients resolve `.` and `..` in a path before they send it, even as `%2E` (RFC 3986, 5.2.4), and
 * would then address another key. So a key with such a segment has its slashes encoded, and the keys
 * `.` and `..` go into the query: `/v1/keys/?key=..`.
 */
import { encodePath } from './routes.ts'

export const KEYS_PATH = '/v1/keys/'
export const WATCH_PATH = '/v1/watch'

/** @param key As latin1. */
export function hasDotSegment(key: string): boolean {
  return /(^|\/)\.\.?(\/|$)/.test(key)
}

/** @returns what follows `KEYS_PATH` in the key's URL. */
export function keyReference(key: string): string {
  if (key === '.' || key === '..') return `?key=${key}`
  return hasDotSegment(key) ? encodePath(key).replaceAll('/', '%2F') : encodePath(key)
}

/** Splits a request target into path and query, and moves a key from the query into the path. */
export function splitTarget(target: string): { path: string; query: string } {
  const start = target.indexOf('?')
  if (start === -1) return { path: target, query: '' }
  const [path, query] = [target.slice(0, start), target.slice(start + 1)]
  const parts = path === KEYS_PATH ? query.split('&') : []
  const at = parts.findIndex((part) => part.startsWith('key='))
  if (at === -1) return { path, query }
  const [part = ''] = parts.splice(at, 1)
  return { path: path + part.slice('key='.length).replaceAll('+', '%20'), query: parts.join('&') }
}
