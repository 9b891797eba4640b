/** Checks replies against the OpenAPI document, src/http/openapi.json. */
import document from '../../../src/http/openapi.json' with { type: 'json' }
import type { Answer } from './served.ts'

interface Described {
  readonly $ref?: string
  readonly headers?: Readonly<Record<string, unknown>>
  readonly content?: Readonly<Record<string, { schema?: { allOf?: readonly object[] } }>>
}

export interface Operation {
  readonly security?: readonly object[]
  readonly parameters?: readonly { $ref: string }[]
  readonly responses: Readonly<Record<string, Described>>
}

export const PATHS = document.paths as unknown as Readonly<
  Record<string, Readonly<Record<string, Operation>>>
>
export const RESPONSES = document.components.responses as unknown as Readonly<
  Record<string, Described>
>

/** Standard headers that any reply may have. */
const COMMON =
  /^(date|connection|keep-alive|content-(type|length)|cache-control|x-content-type-options|vary|access-control-.*)$/

/** The codes that an error reply may have. */
export function codesOf(response: Described): string[] {
  const { allOf = [] } = response.content?.['application/json']?.schema ?? {}
  const properties = allOf.flatMap((part) => ('properties' in part ? [part.properties] : []))
  return properties.flatMap((part) => (part as { error: { enum: string[] } }).error.enum)
}

export function resolve(response: Described): Described {
  const name = response.$ref?.split('/').at(-1)
  return name === undefined ? response : (RESPONSES[name] ?? {})
}

/** @returns how the reply departs from the OpenAPI document, or null if it conforms. */
export function whyUndescribed(method: string, path: string, answer: Answer): string | null {
  const [bare = ''] = path.split('?')
  const pattern = bare.startsWith('/v1/keys/') && bare !== '/v1/keys/' ? '/v1/keys/{key}' : bare
  const operation = PATHS[pattern]?.[method === 'HEAD' ? 'get' : method.toLowerCase()]
  if (!operation) return null // unknown path or method
  const listed = operation.responses[answer.status]
  if (!listed) return `${method} ${pattern} has no ${answer.status}`
  const response = resolve(listed)
  const known = Object.keys(response.headers ?? {}).map((name) => name.toLowerCase())
  const headers = Object.keys(answer.headers).filter(
    (name) => !COMMON.test(name) && !known.includes(name),
  )
  if (headers.length > 0) return `${method} ${pattern}: ${answer.status} has no ${headers}`
  const [type = ''] = (answer.headers['content-type'] ?? '').split(';')
  if (answer.body !== '' && !(type in (response.content ?? {}))) {
    return `${method} ${pattern}: ${answer.status} has no ${type}`
  }
  if (answer.status < 400 || answer.body === '') return null
  const { error } = JSON.parse(answer.body)
  return codesOf(response).includes(error) ? null : `${method} ${pattern}: no error ${error}`
}
