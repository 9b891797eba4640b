/** Serves the OpenAPI description of a server's routes. */
import document from './openapi.json' with { type: 'json' }
import type { HttpRoute } from './routes.ts'

export const OPENAPI: HttpRoute = {
  method: 'GET',
  path: '/v1/openapi.json',
  isOpen: true,
  handle: (call) => call.json(document),
}
