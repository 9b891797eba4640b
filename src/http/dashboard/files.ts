/** Serves the web page's static files. */
import { extname } from 'node:path'
import { gzipIfAccepted } from '../../protocol/gzip.ts'
import type { Headers, HttpCall } from '../call.ts'
import type { HttpRoute } from '../routes.ts'

/** The contents of the files, by name. */
export type PageFiles = ReadonlyMap<string, string>

const TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}

/** @param addresses Returns the `host:port` of the servers that the page may fail over to, checked for use in a header and in HTML. */
export function fileRoutes(
  files: PageFiles,
  addresses: (call: HttpCall) => readonly string[],
): HttpRoute[] {
  const page = (call: HttpCall) => {
    const html = files.get('index.html')
    if (html === undefined) return call.fail('notFound', 'the page is not built: npm run build')
    const others = addresses(call)
    const headers = ['Content-Security-Policy', policyFor(others), 'Referrer-Policy', 'same-origin']
    replyCompressed(call, 'text/html', html.replace('ADDRESSES', others.join(' ')), headers)
  }
  const file = (call: HttpCall) => {
    const text = files.get(call.parameter)
    const type = TYPES[extname(call.parameter)]
    if (text === undefined || !type) return call.fail('notFound', 'the page has no such file')
    replyCompressed(call, type, text)
  }
  return [
    { method: 'GET', path: '/', isOpen: true, handle: page },
    { method: 'GET', path: '/page/{file}', isOpen: true, isStatic: true, handle: file },
  ]
}

/**
 * An address without a scheme inherits the page's scheme. A content security policy cannot name an
 * IPv6 address or a host with `_`, so for those it allows the port on any host.
 */
export function policyFor(addresses: readonly string[]): string {
  const sources = new Set(addresses.map((address) => address.replace(/^.*[[_].*:/, '*:')))
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    ["connect-src 'self'", ...sources].join(' '),
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ')
}

/** Replies with text, compressed if the client accepts gzip. */
export function replyCompressed(
  call: HttpCall,
  type: string,
  text: string,
  headers: Headers = [],
): void {
  const all = ['Content-Type', `${type}; charset=utf-8`, ...headers]
  const packed = gzipIfAccepted(text, call.header('accept-encoding'))
  if (packed) call.reply(200, [...all, 'Content-Encoding', 'gzip'], packed)
  else call.reply(200, all, text)
}
