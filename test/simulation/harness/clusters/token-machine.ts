/** A machine that starts its server as `raftcached serve` does: alone, or with `--cluster`. */
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../../src/io/io.ts'
import type { Token } from '../../../../src/protocol/cluster/token.ts'
import { identityIn } from '../../../../src/server/log/identity.ts'
import { recover } from '../../../../src/server/offline/recover.ts'
import { STANDALONE_TIMING } from '../../../../src/server/standalone.ts'
import { retryJoinCheck } from '../../../../src/server/token/join-checks.ts'
import { DATA, PEER_PORT, ServerProcess } from './processes.ts'

export class Machine extends ServerProcess {
  /** It is never renewed, so it becomes outdated. null for a standalone server. */
  token: Token | null = null
  peerPort = PEER_PORT
  /** Whether `raftcached recover --force` runs before the next start. */
  needsRecovery = false

  get address(): Token['members'][number] {
    return { id: this.id ?? '', sip: this.host.name, sport: this.peerPort }
  }

  override async start(io: Io, onFailure: (error: Error) => void): Promise<void> {
    if (this.needsRecovery) await recover(io, this.logger(), DATA, true)
    this.needsRecovery = false
    if (this.token) await this.#prepare(io, this.token)
    else this.overrides = { standalone: { evicts: false }, timing: STANDALONE_TIMING }
    await super.start(io, onFailure)
  }

  async #prepare(io: Io, token: Token): Promise<void> {
    const keys = new ClusterKeys([token.key])
    const peer = { host: this.host.name, port: this.peerPort }
    this.overrides = { token, keys, peer, isOnlyAddress: true }
    if ((await identityIn(io.disk, DATA))?.clusterId) return
    const settings = { memoryBytes: Number.POSITIVE_INFINITY, memorySource: '', users: undefined }
    await retryJoinCheck({ io, token, keys, peer, sip: peer.host, ...settings }, this.logger())
  }
}
