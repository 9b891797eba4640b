/** `GET /v1/watch`: the changes under a prefix, as server-sent events. */
import { whyNotOwn } from '../auth/permissions.ts'
import type { WatchEvent } from '../client/api.ts'
import type { Timer, Timers } from '../io/io.ts'
import { KEY_BYTES_MAX } from '../protocol/bounds.ts'
import type { HttpCall } from './call.ts'
import { keyAsText, queryBytes } from './key-list.ts'
import { KEYS_PATH, keyReference, WATCH_PATH } from './key-paths.ts'
import type { HttpRoute } from './routes.ts'
import { type Watchers, watchFailureOf } from './watchers.ts'

/** The interval of comment lines, by which a client can tell an idle stream from a dead one. */
const HEARTBEAT_MS = 2_000
/** The second header keeps nginx from buffering the stream. */
const HEADERS = ['Content-Type', 'text/event-stream', 'X-Accel-Buffering', 'no']

export function watchRoute(watchers: Watchers, timers: Timers): HttpRoute {
  const handle = (call: HttpCall) => {
    const key = queryBytes(call.request.url, 'prefix')
    if (key === null) return call.fail('invalid', 'a % needs two hexadecimal digits')
    if (key.length > KEY_BYTES_MAX) {
      return call.fail('invalid', `prefix= is limited to ${KEY_BYTES_MAX} bytes`)
    }
    const why = call.user && whyNotOwn(call.user, key)
    if (why) return call.deny(why)
    void stream(call, key, watchers, timers)
  }
  return { method: 'GET', path: WATCH_PATH, query: ['prefix'], handle }
}

async function stream(
  call: HttpCall,
  key: string,
  watchers: Watchers,
  timers: Timers,
): Promise<void> {
  const { request, response } = call
  call.beginStream(HEADERS)
  if (request.method === 'HEAD') return void response.end()
  // A client that has reconnected must forget what it knew: no delete is sent for the gap.
  response.write(format('reset', {}))
  let heartbeat: Timer
  const beat = () => {
    heartbeat = timers.after(HEARTBEAT_MS, beat)
    if (response.writableLength === 0) response.write(':\n\n')
  }
  heartbeat = timers.after(HEARTBEAT_MS, beat)
  const failure = await watchers.stream(call, { key, isPrefix: true }, (event) =>
    Buffer.from(format(event.type, dataOf(event))),
  )
  heartbeat.cancel()
  response.end(failure ? format('error', failure) : undefined)
}

function format(name: string, data: object): string {
  return `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`
}

function dataOf(event: WatchEvent): object {
  if (event.type === 'synced') return {}
  if (event.type === 'stale') return watchFailureOf(event.error)
  const named = { key: keyAsText(event.key), path: KEYS_PATH + keyReference(event.key) }
  if (event.type === 'delete') return named
  const { value, flags, casUnique, expiresAtMs } = event.item
  const text = keyAsText(value.toString('latin1'))
  return {
    ...named,
    ...(text === null ? { base64: value.toString('base64') } : { value: text }),
    flags,
    etag: `"${casUnique}"`,
    expiresAtMs,
  }
}
