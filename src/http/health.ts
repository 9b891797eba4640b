/** The liveness and readiness probes, and `/v1/status`. */

import { asError } from '../io/io.ts'
import { readerOf } from '../server/read/reads.ts'
import type { ClientStore } from '../server/service/client-store.ts'
import type { Headers, HttpCall } from './call.ts'
import type { HttpRoute } from './routes.ts'

const TEXT: Headers = ['Content-Type', 'text/plain; charset=utf-8']

export const LIVE: HttpRoute = {
  method: 'GET',
  path: '/livez',
  isOpen: true,
  handle: (call) => call.reply(200, TEXT, 'ok\n'),
}

/** A server is ready if it can serve a linearizable read. */
export function readyRoute(store: ClientStore): HttpRoute {
  return ready((call) => {
    store.barrier(readerOf((why) => answerReady(call, why), call.client))
  })
}

/** Also requires that the server counts towards its shard's quorum, or is not needed for it. */
export function quorumRoute(store: ClientStore, whyNoVote: () => string | null): HttpRoute {
  const route = ready((call) => {
    store.barrier(readerOf((why) => answerReady(call, why ?? whyNoVote()), call.client))
  })
  return { ...route, path: '/readyz/quorum' }
}

export function ready(handle: (call: HttpCall) => void): HttpRoute {
  return { method: 'GET', path: '/readyz', isOpen: true, handle }
}

/** @param why Why the process is not ready; null if it is. */
export function answerReady(call: HttpCall, why: string | null): void {
  if (why === null) call.reply(200, TEXT, 'ok\n')
  else call.fail('notRead', why)
}

/** @param observe Returns what `raftcached status --json` prints. */
export function statusRoute(observe: (call: HttpCall) => Promise<unknown>): HttpRoute {
  return {
    method: 'GET',
    path: '/v1/status',
    handle: (call) => {
      observe(call).then(
        (status) => call.json(status),
        (error) => call.fail('notRead', asError(error).message),
      )
    },
  }
}
