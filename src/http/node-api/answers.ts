/** The form of what `store node` is asked and answers: JSON objects with a message, and with an error where one is. */

import { asError } from '../../io/io.ts'
import type { Call } from '../call.ts'

const JSON_TYPE = ['Content-Type', 'application/json']

export function answer(call: Call, status: number, fields: Readonly<Record<string, unknown>>) {
  call.reply(status, JSON_TYPE, `${JSON.stringify(fields)}\n`)
}

/** @param known What else the answer says, before the error. */
export function refuse(
  call: Call,
  status: number,
  error: string,
  known: Readonly<Record<string, unknown>> = {},
): void {
  const { method } = call.request
  answer(call, status, {
    ...known,
    error,
    message: `Error in ${method === 'HEAD' ? 'GET' : method}`,
  })
}

/** Reads the body. If it is no JSON object that is answered, and `done` is not called. */
export function readFields(
  call: Call,
  bytesMax: number,
  done: (fields: Readonly<Record<string, unknown>>) => void,
): void {
  call.body(bytesMax, (body) => {
    const fields = objectIn(body.toString())
    if (fields) done(fields)
    else refuse(call, 400, 'The body is not a JSON object')
  })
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

/** Answers 503 with the reason if what was begun fails. */
export function orRefuse(call: Call, begun: Promise<void>): void {
  begun.catch((error) => refuse(call, 503, asError(error).message))
}
