/** The gzip content coding of HTTP. Pure. */
import { gzipSync } from 'node:zlib'

/** @returns null unless the value of the `Accept-Encoding` header allows gzip. */
export function gzipIfAccepted(text: string, acceptEncoding = ''): Buffer | null {
  return /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/.test(acceptEncoding) ? gzipSync(text) : null
}
