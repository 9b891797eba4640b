/**
 * Request and reply bodies of `raftcached node`: JSON with a `message` and, on failure, an `error`.
 */

import { asError } from '../../io/io.ts'
import type { HttpCall } from '../call.ts'

const JSON_TYPE = ['Content-Type', 'application/json']

export function replyJson(
  call: HttpCall,
  status: number,
  fields: Readonly<Record<string, unknown>>,
) {
  call.reply(status, JSON_TYPE, `${JSON.stringify(fields)}\n`)
}

/** @param known Additional fields, placed before the error. */
export function refuse(
  call: HttpCall,
  status: number,
  error: string,
  known: Readonly<Record<string, unknown>> = {},
): void {
  const { method } = call.request
  replyJson(call, status, {
    ...known,
    error,
    message: `Error in ${method === 'HEAD' ? 'GET' : method}`,
  })
}

/** Reads the body. If it is not a JSON object, replies with 400 and does not call `done`. */
export function readFields(
  call: HttpCall,
  bytesMax: number,
  done: (fields: Readonly<Record<string, unknown>>) => void,
  beforeError?: Parameters<HttpCall['body']>[2],
): void {
  const parse = (body: Buffer): void => {
    const fields = objectIn(body.toString())
    if (fields) done(fields)
    else refuse(call, 400, 'The body is not a JSON object')
  }
  call.body(bytesMax, parse, beforeError)
}

function objectIn(text: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(text)
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isObject ? (value as Record<string, unknown>) : null
  } catch {
    return null
  }
}

/** Replies with 503 and the error message if the promise rejects. */
export function orRefuse(call: HttpCall, begun: Promise<void>): void {
  begun.catch((error) => refuse(call, 503, asError(error).message))
}
