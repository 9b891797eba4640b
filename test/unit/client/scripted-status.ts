/** Replies to `status` for tests of the cluster client. */
import { type Answer, statusReply } from '../../support/client/fake-cluster.ts'

export interface StatusScript {
  readonly ports: readonly number[]
  readonly leader: number | null
  readonly cluster?: string
  /** The leader and only member of each shard. */
  readonly shards?: readonly number[]
}

/** A reply in the form of a follower's, which does not know which servers are alive. */
export function statusOf({ ports, leader, cluster = 'a', shards }: StatusScript): string {
  const members = ports.map((port) => {
    return { id: `s${port}`, cip: 'host', cport: port, cluster, voter: true, alive: null }
  })
  const status = {
    cluster,
    leader: leader === null ? null : `s${leader}`,
    members,
    shards: shards?.map((port) => ({ leader: `s${port}`, members: [`s${port}`] })),
  }
  return statusReply(status)
}

/** Answers `status`, `mn` and `confirm-reads`, and passes other requests on. */
export function serving(script: StatusScript, answer: Answer = () => 'END\r\n'): Answer {
  return (request, connection) => {
    if (request === 'status') return statusOf(script)
    if (request.startsWith('confirm-reads')) return 'SERVER\r\n'
    return request === 'mn' ? 'MN\r\n' : answer(request, connection)
  }
}
