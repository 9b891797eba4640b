/**
 * Routes that change the cluster: `GET` previews a change and `POST` applies it. Requests go to the
 * leaders with the caller's own login, so they grant no more than the `raftcached` command does.
 */

import { RefusedError, requestRemoval, waitUntil } from '../../admin/ask-leader.ts'
import type { ClusterAccess } from '../../admin/cluster.ts'
import type { Observation } from '../../admin/observation.ts'
import { observe } from '../../admin/observe.ts'
import { PlanRequest } from '../../admin/reshard.ts'
import { transferLeadership } from '../../admin/transfer-leadership.ts'
import type { Recent } from '../../protocol/cluster/recent.ts'
import { isName } from '../../protocol/cluster/shape.ts'
import { SHARDS_MAX } from '../../protocol/cluster/shard-state.ts'
import { bytesOf } from '../../protocol/latin1.ts'
import type { Audit } from '../../server/service/audit.ts'
import type { HttpCall } from '../call.ts'
import type { HttpFailure } from '../failures.ts'
import type { HttpRoute } from '../routes.ts'
import { type ClusterChange, previewOf } from './previews.ts'

const PATH = '/v1/changes/{change}'
const QUERY = ['server', 'count', 'id']
const TIMEOUT_MS = 15_000
const WHICH = `specify hand-over?server=ID, remove?server=ID, reshard?count=1 to ${SHARDS_MAX}, or stop-move`

export interface ChangesOptions {
  /** Connects to the cluster with the caller's login. */
  readonly clusterFor: (call: HttpCall) => ClusterAccess
  readonly observed: (call: HttpCall) => Promise<Observation>
  /** The latest resharding plan known to this server. */
  readonly plan: () => Recent['plan']
  readonly audit: Audit
}

interface Outcome {
  /** Absent on success. */
  readonly failure?: HttpFailure
  readonly message: string
}

export function changeRoutes(options: ChangesOptions): HttpRoute[] {
  let isBusy = false
  let last: { readonly url: string; readonly outcome: Promise<Outcome> } | null = null
  const preview = async (call: HttpCall, change: ClusterChange) => {
    try {
      call.json(previewOf(change, await options.observed(call)))
    } catch (error) {
      call.fail('notRead', (error as Error).message)
    }
  }
  const post = async (call: HttpCall, change: ClusterChange) => {
    const { actor } = call
    if (!call.user) {
      options.audit.denied(actor, call.action, 'the servers have no users')
      return call.fail(
        'denied',
        'changes need a login: start the servers with --auth-file, or use the command line',
      )
    }
    // Deduplicate: a browser retries a request automatically if its connection breaks.
    const { url = '' } = call.request
    if (!call.query.has('id') || last?.url !== url) {
      if (isBusy)
        return call.fail('busy', 'another change is in progress: try again', ['Retry-After', '1'])
      const record = (outcome: string) =>
        options.audit.record(actor, `POST ${url}`, bytesOf(outcome))
      last = { url, outcome: attempt(options.clusterFor(call), change, record) }
      void last.outcome.then(({ failure, message }) => {
        record(
          `${failure === 'unknown' ? 'outcome unknown' : failure ? 'refused' : 'done'}: ${message}`,
        )
      })
    }
    const { failure, message } = await last.outcome
    if (failure) call.fail(failure, message)
    else call.json({ message })
  }
  const attempt = async (
    cluster: ClusterAccess,
    change: ClusterChange,
    record: (outcome: string) => void,
  ): Promise<Outcome> => {
    isBusy = true
    let isAsked = false
    try {
      const { obstacle, command } = previewOf(change, await observe(cluster, new Map()))
      if (obstacle !== null) return { failure: 'condition', message: obstacle }
      record(`started: ${command}`) // the change may stop this server before its outcome is known
      isAsked = true
      return { message: await make(change, cluster, options) }
    } catch (error) {
      // A leader continues a requested change even if it rejects later connections.
      const failure = error instanceof RefusedError ? 'condition' : isAsked ? 'unknown' : 'busy'
      return { failure, message: (error as Error).message }
    } finally {
      isBusy = false
    }
  }
  const withChange = (handle: typeof post) => (call: HttpCall) => {
    const change = changeOf(call)
    if (change) void handle(call, change)
    else call.fail('invalid', WHICH)
  }
  return [
    { method: 'GET', path: PATH, query: QUERY, handle: withChange(preview) },
    { method: 'POST', path: PATH, query: QUERY, needs: 'admin', handle: withChange(post) },
  ]
}

function changeOf({ parameter: name, query }: HttpCall): ClusterChange | null {
  const server = query.get('server') ?? ''
  const count = Number(query.get('count'))
  if (name === 'hand-over' || name === 'remove') return isName(server) ? { name, server } : null
  if (name === 'stop-move') return { name }
  const isCount = Number.isInteger(count) && count >= 1 && count <= SHARDS_MAX
  return name === 'reshard' && isCount ? { name, count } : null
}

/** @returns a message that describes the outcome. */
async function make(
  change: ClusterChange,
  cluster: ClusterAccess,
  { plan }: ChangesOptions,
): Promise<string> {
  const quiet = () => {}
  switch (change.name) {
    case 'hand-over':
      return transferLeadership(cluster, change.server, TIMEOUT_MS, quiet)
    case 'remove':
      await requestRemoval(cluster, change.server, TIMEOUT_MS, quiet)
      return `server ${change.server} is out of the cluster`
    case 'stop-move':
      await waitUntil(cluster, new PlanRequest(cluster, 'stop').ask, TIMEOUT_MS, quiet)
      return 'the migration is stopped'
    case 'reshard': {
      // A migration may take hours, so wait only until the plan is committed.
      const request = new PlanRequest(cluster, change.count)
      const ask = async () => {
        const why = await request.ask()
        const { isHeld = true, firsts = [] } = plan() ?? {}
        return !isHeld && firsts.length === change.count ? null : why
      }
      await waitUntil(cluster, ask, TIMEOUT_MS, quiet)
      return 'resharding has started; keys migrate in the background'
    }
  }
}
