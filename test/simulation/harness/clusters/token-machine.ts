/** A machine that starts its server as `raftcached serve` does: alone, with `--cluster`, or with `--peers`. */

import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import type { Io } from '../../../../src/io/io.ts'
import type { Logger } from '../../../../src/io/logger.ts'
import { replaceFile } from '../../../../src/io/replace-file.ts'
import type { StartOptions } from '../../../../src/protocol/cluster/start-options.ts'
import type { Token } from '../../../../src/protocol/cluster/token.ts'
import { confirmMoved } from '../../../../src/server/discovery/relocation/moved.ts'
import { retryJoinCheck } from '../../../../src/server/discovery/token/await-admission.ts'
import { SET_ASIDE_MARKER, SET_ASIDE_PREFIX } from '../../../../src/server/log/directory-marks.ts'
import { identityIn } from '../../../../src/server/log/identity.ts'
import type { MembershipRules } from '../../../../src/server/members/membership.ts'
import { recover } from '../../../../src/server/offline/recover.ts'
import type { HeldPort } from '../../../../src/server/options.ts'
import { voterCount } from '../../../../src/server/raft/config.ts'
import type { Config } from '../../../../src/server/raft/types.ts'
import { STANDALONE_TIMING } from '../../../../src/server/standalone.ts'
import { listedRole, peerRole } from '../../../../src/server/start.ts'
import type { CrashPolicy, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { DATA, PEER_PORT, ServerProcess } from './processes.ts'

/** The snapshot of a machine's disk, and what its server was at that time. */
export interface Image extends Pick<Machine, 'id' | 'group' | 'token' | 'peerPort'> {
  readonly machine: Machine
  readonly disk: MemoryDisk
  readonly members: Config['members']
  readonly isSoleVoter: boolean
}

const NEVER_MS = 1e9
const ANY_SETTINGS = { memoryBytes: Number.POSITIVE_INFINITY, memorySource: '', users: undefined }

export class Machine extends ServerProcess {
  /** It is never renewed, so it becomes outdated. null for a standalone server. */
  token: Token | null = null
  /** `--peers` and the cluster key, in place of a token. */
  peerList: { readonly names: readonly string[]; readonly key: string } | null = null
  /** What a server with `--peers` and without data has last logged that it waits for. */
  whyWaiting = ''
  peerPort = PEER_PORT
  /** `--sip`, if it is given. */
  givenHost: string | undefined
  /** Whether `raftcached recover --force --accept-outdated` runs before the next start. */
  needsRecovery = false
  /** Whether `raftcached moved` runs before the next start. */
  needsConfirmation = false
  /** The peer protocol of an older version, until the machine is upgraded. */
  olderProtocol: number | undefined
  /** Whether `raftcached join` marks the data to be set aside before the next start. */
  needsSettingAside = false
  /** While it is true, nothing restarts the server. */
  isOff = false
  startOptions: StartOptions = { evicts: false }
  /** `--max-voters` and `--evict-after`, if they are given. */
  membership: MembershipRules | undefined
  /** Further options of a member, such as its users. */
  memberOptions: ServerProcess['overrides'] = {}
  /** The server's ID when its disk was last replaced by a copy. */
  copiedId: string | null = null
  /** Whether it has `--join-as-copy`. */
  joinsAsCopy = false
  /** Oldest first. */
  readonly images: Image[] = []
  /** Whether the package's units run the server. Only the server notices: its port still closes. */
  holdsPort = false
  isClone = false
  /** How often the machine has lost its power. */
  bootCount = 0
  /** The uptime in the record of the held port. */
  #servedMs = Number.NEGATIVE_INFINITY
  #hasHadData = false

  get address(): Token['members'][number] {
    const sip = this.network.addresses.advertisedBy(this.host.name, this.givenHost)
    return { id: this.id ?? '', sip, sport: this.peerPort }
  }

  /** Whether its server says that the directory is a copy, which awaits its verdict. */
  get isWaitingCopy(): boolean {
    return !this.replica && /raftcached moved/.test(this.whyNoReplica ?? '')
  }

  /** Moves the data to a new disk, as the guide describes. */
  moveDisk(downMs: number): void {
    this.restoreCopy(this.host.disk.copied(this.host.diskOptions, false), downMs)
  }

  /** Stops the server, runs `raftcached moved`, and starts the server. */
  confirmMove(): void {
    this.needsConfirmation = true
    this.kill(100)
  }

  takeImage(): void {
    const { id, group, token, peerPort, host, replica } = this
    if (!replica) return
    const { config, isVoter } = replica.raft
    const isSoleVoter = isVoter && voterCount(config) === 1
    const disk = host.disk.image(host.diskOptions)
    const { members } = config
    this.images.push({ machine: this, id, group, token, peerPort, disk, members, isSoleVoter })
  }

  /** The machine keeps its address. */
  restore({ disk, token }: Image): void {
    this.token = token
    super.restoreCopy(disk.image(this.host.diskOptions), 0)
  }

  /** Gives a new machine the disk and the token of another. */
  cloneFrom({ disk, token }: Image, isMeantToJoin = true): void {
    this.joinsAsCopy = isMeantToJoin
    this.token = token
    this.isClone = true
    this.host.disk = disk.copied(this.host.diskOptions, true)
  }

  override restoreCopy(copied: MemoryDisk, downMs: number): void {
    this.copiedId = this.id
    super.restoreCopy(copied, downMs)
  }

  override losePower(policy: CrashPolicy, downMs: number): void {
    this.bootCount++
    this.#servedMs = Number.NEGATIVE_INFINITY
    super.losePower(policy, downMs)
  }

  override startAfter(delayMs: number): void {
    super.startAfter(this.isOff ? NEVER_MS : delayMs)
  }

  override async start(booted: Io, onFailure: (error: Error) => void): Promise<void> {
    const io = this.network.addresses.attach(this.host.name, this.peerPort, booted)
    if (this.needsRecovery) await recover(io, this.logger(), DATA, true, true)
    this.needsRecovery = false
    if (this.needsConfirmation) await confirmMoved(io, DATA)
    this.needsConfirmation = false
    const heldPort = this.#heldPort(io)
    if (this.needsSettingAside) {
      const name = Buffer.from(`${SET_ASIDE_PREFIX}${this.host.epoch}`)
      await replaceFile(io.disk, DATA, SET_ASIDE_MARKER, [name])
    }
    this.needsSettingAside = false
    if (this.peerList) await this.#findCluster(io, this.peerList)
    else if (this.token) await this.#prepare(io, this.token)
    else
      this.overrides = {
        standalone: this.startOptions,
        timing: STANDALONE_TIMING,
        advertiseSip: '127.0.0.1',
      }
    if (this.olderProtocol) this.overrides = { ...this.overrides, protocol: this.olderProtocol }
    if (this.holdsPort) {
      const hasLostData = this.#hasHadData
      this.overrides = { heldPort, areSocketsKept: true, hasLostData, ...this.overrides }
    }
    await super.start(io, onFailure)
    this.#hasHadData ||= this.group !== null
  }

  #heldPort({ clock }: Io): HeldPort {
    return {
      inheritedMs: clock.monotonicMs(),
      servedMsAgo: () => clock.passedMs() - this.#servedMs,
      bootedMsAgo: async () => Number.POSITIVE_INFINITY,
      recordServed: () => {
        this.#servedMs = clock.passedMs()
      },
      recordRefusal: () => {
        this.#servedMs = Number.NEGATIVE_INFINITY
      },
    }
  }

  protected override logger(): Logger {
    const logger = super.logger()
    const warn = (fields: object, message: string): void => {
      if (message.startsWith('this server has no data')) this.whyWaiting = message
      logger.warn(fields, message)
    }
    return { ...logger, warn }
  }

  async #findCluster(io: Io, { names, key }: NonNullable<Machine['peerList']>): Promise<void> {
    const identity = await identityIn(io.disk, DATA)
    if (identity && !identity.clusterId) this.noteId(identity.serverId)
    this.whyWaiting = ''
    const role = await listedRole({
      ...ANY_SETTINGS,
      network: this.network.addresses.hostNetwork(this.host.name, io),
      logger: this.logger(),
      directory: DATA,
      given: { sip: this.givenHost, sport: this.peerPort },
      keys: new ClusterKeys([key]),
      peers: names.map((host) => ({ host })),
    })
    this.whyWaiting = ''
    const { startOptions, joinsAsCopy } = this
    this.overrides = { ...role, isOnlyAddress: true, startOptions, joinsAsCopy }
  }

  async #prepare(io: Io, token: Token): Promise<void> {
    const keys = new ClusterKeys([token.key])
    const network = this.network.addresses.hostNetwork(this.host.name, io)
    const given = { sip: this.givenHost, sport: this.peerPort }
    const role = await peerRole({ network, directory: DATA, given, token, keys })
    this.overrides = {
      ...role,
      readToken: async () => this.token ?? token,
      joinsAsCopy: this.joinsAsCopy,
      isOnlyAddress: true,
      ...this.memberOptions,
      ...(this.membership && { membership: this.membership }),
    }
    const identity = await identityIn(io.disk, DATA)
    if (identity?.clusterId) return
    // A clone may have crashed between saving a new ID and starting with that ID.
    if (identity) this.noteId(identity.serverId)
    const heldPort = this.holdsPort && !this.#hasHadData ? this.#heldPort(io) : undefined
    await retryJoinCheck({ io, ...role, ...ANY_SETTINGS, heldPort }, this.logger())
  }
}
