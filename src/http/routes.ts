/** Finds the route for a path. Pure. */
import type { UserRole } from '../auth/permissions.ts'
import type { HttpCall } from './call.ts'

export interface HttpRoute {
  /** A `GET` answers `HEAD` as well. */
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** May end in a parameter, as in `/v1/keys/{key}`, which matches the rest of the path. */
  readonly path: string
  /** The accepted query parameters; absent if the handler validates them itself. */
  readonly query?: readonly string[]
  /** Whether the route is available without a login. */
  readonly isOpen?: boolean
  /** Whether the reply is the same static file for everyone, so that `Origin` is not checked. */
  readonly isStatic?: boolean
  /** The required role; by default `read` for `GET` and `write` for other methods. */
  readonly needs?: UserRole
  readonly handle: (call: HttpCall) => void
}

interface Found {
  readonly route: HttpRoute
  /** Still percent-encoded. */
  readonly parameter: string
}

export function findRoute(
  routes: readonly HttpRoute[],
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

/** The methods that a path supports; empty if no route matches. */
export function methodsFor(routes: readonly HttpRoute[], path: string): string[] {
  return routes
    .filter((route) => parameterOf(route, path) !== null)
    .flatMap(({ method }) => (method === 'GET' ? ['GET', 'HEAD'] : [method]))
}

function parameterOf({ path: pattern }: HttpRoute, path: string): string | null {
  const start = pattern.indexOf('{')
  if (start === -1) return path === pattern ? '' : null
  return path.length > start && path.startsWith(pattern.slice(0, start)) ? path.slice(start) : null
}

/** Decodes percent-encoding to latin1. @returns null unless two hex digits follow every `%`. */
export function decodePath(text: string): string | null {
  if (!text.includes('%')) return text
  if (/%(?![0-9a-f]{2})/i.test(text)) return null
  return text.replace(/%(..)/g, (_, digits) => String.fromCharCode(Number.parseInt(digits, 16)))
}

/** Percent-encodes latin1 bytes for a path, leaving `/` unchanged. */
export function encodePath(bytes: string): string {
  return bytes.replace(/[^A-Za-z0-9\-._~!$&'()*+,;=:@/]/g, (byte) => {
    return `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  })
}
