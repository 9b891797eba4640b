/**
 * Finds the cluster of a server with `--peers`, before the server starts. The result takes the place of
 * a token. A server with data asks nobody, and an empty server follows formation-rules.ts.
 */
import { PeerTransport } from '../../../auth/peer-transport.ts'
import { asError, type Listener, type Stream, sleep } from '../../../io/io.ts'
import type { Logger } from '../../../io/logger.ts'
import { originOf } from '../../../protocol/cluster/cluster-id.ts'
import { CHECK_MS, type PeerState, TUNNEL } from '../../../protocol/cluster/tunnel.ts'
import { hasRenewedData, identityIn, loadIdentity } from '../../log/identity.ts'
import { type Applicant, whyNotAdmitted } from '../token/await-admission.ts'
import { isAddressMissing } from '../token/peer-address.ts'
import { type FormationVerdict, judgeFormation, portHint } from './formation-rules.ts'
import { answerWithState, asMembers, type PeerList } from './peer-list.ts'

const ROUND_MS = 250
/** A reason that passes sooner is a normal step of the formation. */
const LASTING_MS = 1_500
const REMIND_MS = 30_000
const WAITING = 'this server has no data, and waits'

export interface FormationOptions extends Omit<Applicant, 'token'> {
  readonly logger: Logger
  readonly directory: string
  readonly peerList: PeerList
}

export interface FoundCluster {
  readonly cluster: string
  /** Whether this server must create the cluster. */
  readonly isFounder: boolean
}

/** @throws Error if the directory is damaged or in use, if the port is taken, or if the settings do not fit. */
export async function findCluster(options: FormationOptions): Promise<FoundCluster> {
  const { io, directory } = options
  const stored = (await identityIn(io.disk, directory))?.clusterId
  if (stored) return { cluster: originOf(stored), isFounder: false }
  await io.disk.makeDirectory(directory)
  // The lock keeps a restore from filling the directory while this server calls itself empty.
  const lock = await io.disk.lock(`${directory}/lock`)
  if (!lock) throw new Error(`${directory} is in use by another process`)
  try {
    const { clusterId } = await loadIdentity(io.disk, directory, io.random)
    if (clusterId) return { cluster: originOf(clusterId), isFounder: false }
    const isEmpty = !(await hasRenewedData(io.disk, directory))
    return await new Formation(options, isEmpty).run()
  } finally {
    await lock.release()
  }
}

class Formation {
  readonly #options: FormationOptions
  readonly #isEmpty: boolean
  #verdict: FormationVerdict | null = null
  #port: { readonly host: string; readonly listener: Listener } | null = null
  #reason = { why: '', sinceMs: 0 }
  #logged: { readonly why: string; readonly atMs: number }
  #isOver = false

  constructor(options: FormationOptions, isEmpty: boolean) {
    this.#options = options
    this.#isEmpty = isEmpty
    this.#logged = { why: '', atMs: options.io.clock.monotonicMs() }
  }

  async run(): Promise<FoundCluster> {
    const { io, onWaiting } = this.#options
    onWaiting?.(`${WAITING} for its peers`)
    try {
      for (;;) {
        const found = await this.#attempt()
        if (found) return found
        if (this.#verdict?.kind !== 'candidate') await sleep(io.timers, ROUND_MS)
      }
    } finally {
      this.#isOver = true
      await this.#closePort()
    }
  }

  async #attempt(): Promise<FoundCluster | null> {
    const { io, ownAddress, peerList } = this.#options
    const isOpen = await this.#openPort()
    const round = await peerList.askAll()
    const verdict = judgeFormation(round, this.#verdict)
    const obstacle = isOpen ? this.#whyNoFounder(verdict) : ownAddress.whyWaiting
    this.#verdict = obstacle === null ? verdict : { kind: 'wait', why: obstacle }
    switch (this.#verdict.kind) {
      case 'candidate':
        return null
      case 'found':
        return { cluster: io.random.hex(8), isFounder: true }
      case 'wait':
        return this.#wait(this.#verdict.why + portHint(round, ownAddress.port))
      case 'join': {
        const { cluster, members } = this.#verdict
        await this.#closePort() // the check opens the port itself
        const token = { cluster, members: asMembers(members) }
        const why = await whyNotAdmitted({ ...this.#options, token })
        return why === null ? { cluster, isFounder: false } : this.#wait(why)
      }
    }
  }

  #whyNoFounder({ kind }: FormationVerdict): string | null {
    if (this.#isEmpty || kind !== 'candidate') return null
    return `no peer has a cluster, and ${this.#options.directory} has data that was set aside: to found a new cluster, move that directory away`
  }

  #wait(why: string): null {
    const { io, logger, onWaiting } = this.#options
    const atMs = io.clock.monotonicMs()
    if (why !== this.#reason.why) this.#reason = { why, sinceMs: atMs }
    const isNews = why !== this.#logged.why && atMs >= this.#reason.sinceMs + LASTING_MS
    if (!isNews && atMs < this.#logged.atMs + REMIND_MS) return null
    this.#logged = { why, atMs }
    logger.warn({}, `${WAITING}: ${why}`)
    onWaiting?.(`${WAITING}: ${why}`)
    return null
  }

  get #state(): PeerState {
    return {
      ...this.#options.peerList.ownState,
      isEmpty: this.#isEmpty,
      isCandidate: this.#verdict?.kind === 'candidate',
      cluster: null,
      server: null,
      hasLeader: false,
      formingVoters: null,
    }
  }

  /** @returns false if the machine has no suitable address yet. */
  async #openPort(): Promise<boolean> {
    const { io, logger, keys, ownAddress } = this.#options
    const host = (await ownAddress.choose())?.bound
    if (host !== undefined && host === this.#port?.host) return true
    await this.#closePort()
    if (host === undefined) return false
    try {
      const transport = new PeerTransport(io, logger, keys)
      const local = { host, port: ownAddress.port }
      const listener = await transport.listen(local, (stream) => this.#accept(stream))
      this.#port = { host, listener }
      return true
    } catch (error) {
      if (isAddressMissing(asError(error))) return false
      throw error
    }
  }

  #accept(stream: Stream): void {
    const { timers } = this.#options.io
    const late = timers.after(CHECK_MS, () => stream.destroy())
    stream.handle({
      onData: (chunk) => {
        // An accepted stream outlives the listener, and must not call a member empty.
        if (this.#isOver || chunk.toString('latin1') !== TUNNEL.state) return stream.destroy()
        late.cancel()
        stream.handle(answerWithState(stream, timers, this.#state))
      },
      onEnd: () => stream.destroy(),
      onClose: () => late.cancel(),
    })
  }

  async #closePort(): Promise<void> {
    const port = this.#port
    this.#port = null
    await port?.listener.close()
  }
}
