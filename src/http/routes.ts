/** Finds the route for a path. Pure. */
import type { Right } from '../auth/permissions.ts'
import type { Call } from './call.ts'

export interface Route {
  /** A `GET` answers `HEAD` as well. */
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Its end may be a parameter, as in `/v1/keys/{key}`, which takes the rest of the path. */
  readonly path: string
  /** The parameters behind `?` that it takes; absent where it looks at them itself. */
  readonly query?: readonly string[]
  /** Whether it needs no login. */
  readonly isOpen?: boolean
  /** The right that a user needs for it. Absent: `read` for a `GET`, and `write` for others. */
  readonly needs?: Right
  readonly handle: (call: Call) => void
}

interface Found {
  readonly route: Route
  /** As it stands in the path. */
  readonly parameter: string
}

/** @returns undefined if no route has this method and path. */
export function findRoute(
  routes: readonly Route[],
  method: string,
  path: string,
): Found | undefined {
  const wanted = method === 'HEAD' ? 'GET' : method
  for (const route of routes) {
    if (route.method !== wanted) continue
    const parameter = parameterOf(route, path)
    if (parameter !== null) return { route, parameter }
  }
  return undefined
}

/** The methods that a path takes; none if there is no such path. */
export function methodsFor(routes: readonly Route[], path: string): string[] {
  return routes
    .filter((route) => parameterOf(route, path) !== null)
    .flatMap(({ method }) => (method === 'GET' ? ['GET', 'HEAD'] : [method]))
}

function parameterOf({ path: pattern }: Route, path: string): string | null {
  const start = pattern.indexOf('{')
  if (start === -1) return path === pattern ? '' : null
  return path.length > start && path.startsWith(pattern.slice(0, start)) ? path.slice(start) : null
}

/**
 * Decodes a percent-encoded part of a path into bytes, one character for each.
 * @returns null if a `%` is followed by anything but two digits.
 */
export function decodePath(text: string): string | null {
  if (!text.includes('%')) return text
  if (/%(?![0-9a-f]{2})/i.test(text)) return null
  return text.replace(/%(..)/g, (_, digits) => String.fromCharCode(Number.parseInt(digits, 16)))
}

/** Encodes bytes, one character for each, as a part of a path; `/` stays. */
export function encodePath(bytes: string): string {
  return bytes.replace(/[^A-Za-z0-9\-._~!$&'()*+,;=:@/]/g, (byte) => {
    return `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  })
}
