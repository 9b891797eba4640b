/**
 * The applications on the machines cache roles, and revoke them by a delete whose failure they ignore.
 * A role that one of them has failed to delete must never be read at its machine again. Each key is stored once.
 */
import type { Io } from '../../../../src/io/io.ts'
import { ask } from '../clients/ask.ts'
import { CLIENT_PORT } from '../clusters/processes.ts'
import type { Machine } from '../clusters/token-machine.ts'
import { Host } from '../environment/host.ts'
import type { Site } from './site.ts'

/** The timeout that the manual recommends. */
export const GIVE_UP_MS = 6_000
const REPLY_MS = 200
const RECONNECT_MS = 100
const ROLES_AT_ONCE = 8

/** The state of a machine when its application began to delete a role. */
interface Revocation extends Pick<Machine, 'id' | 'bootCount'> {
  readonly key: string
  readonly machine: Machine
  readonly epoch: number
}

export class Applications {
  /** Whether a crash may have come before the mark of a refused write. */
  mayLoseMarks = true
  readonly #site: Site
  readonly #io: Io
  /** The roles that were stored, and that no application has tried to delete. */
  #cached: string[] = []
  readonly #missed = new Set<Revocation>()
  #count = 0
  #isPaused = true

  constructor(site: Site) {
    const { world, network, plan } = site
    this.#site = site
    this.#io = new Host(world, network, 'applications').boot()
    if (plan.clients.includes('applications')) this.#repeat()
  }

  resume(): void {
    this.#isPaused = false
  }

  pause(): void {
    this.#isPaused = true
  }

  #repeat(): void {
    const { world, machines } = this.#site
    world.after(world.between(0, 400), () => {
      if (!this.#isPaused && machines.length > 0) {
        if (this.#cached.length < ROLES_AT_ONCE) this.#cache(world.pick(machines))
        if (world.chance(0.5)) this.revokeAt(world.pick(machines))
      }
      // The reads go on during a pause, so that they also meet a server which is just recovering from an outage.
      if (this.#missed.size > 0) this.#read(world.pick([...this.#missed]))
      this.#repeat()
    })
  }

  /** @returns the keys that were stored. */
  async cacheRoles(): Promise<string[]> {
    const { world, machines, plan } = this.#site
    if (!plan.clients.includes('applications')) return []
    this.#cached = []
    for (let left = ROLES_AT_ONCE; left > 0; left--) this.#cache(world.pick(machines))
    await world.runFor(REPLY_MS + 1)
    return [...this.#cached]
  }

  #cache({ host }: Machine): void {
    const key = `page:role-${this.#count++}`
    const onReply = (reply: string): void => {
      if (reply === 'STORED\r\n') this.#cached.push(key)
    }
    ask(this.#site.world, this.#io, host, `set ${key} 0 0 5\r\nadmin\r\n`, onReply, REPLY_MS)
  }

  /** Like Dalli, the client sends its request only once the server answers. A held port lets it wait for that. */
  revokeAt(machine: Machine): void {
    const { world } = this.#site
    const { host, bootCount } = machine
    // A server that has yet to join leaves no evidence, even if it has saved its ID.
    const id = machine.group === null ? null : machine.id
    const key = host.isSilent ? undefined : this.#cached.pop()
    if (key === undefined) return
    const revocation = { key, machine, id, bootCount, epoch: host.epoch }
    const [startMs, clockMs] = [world.nowMs, host.monotonicMs]
    const isAway = (): boolean => !machine.isListening || host.isPaused
    const waitForServer = (): void => {
      if (!isAway()) return this.#delete({ ...revocation, epoch: host.epoch })
      // The clients of a list of peers turn to another server, and a machine's pause includes its application.
      const isStopped = host.isPaused && host.monotonicMs - clockMs < (world.nowMs - startMs) / 2
      if (machine.peerList || isStopped || machine.bootCount !== bootCount) return
      const isWaiting = machine.holdsPort || machine.isListening
      if (isWaiting && world.nowMs < startMs + GIVE_UP_MS) world.after(RECONNECT_MS, waitForServer)
      else this.#miss(revocation, 'no answer')
    }
    waitForServer()
  }

  /** Deletes a role although no server runs, as the applications of a list of peers do in a total outage. */
  revokeInVain(machine: Machine): void {
    const { host, id, bootCount } = machine
    const key = this.#cached.pop()
    if (key) this.#miss({ key, machine, id, bootCount, epoch: host.epoch }, 'no server')
  }

  /** A connection that breaks has an unknown outcome, which no server can know of. */
  #delete(revocation: Revocation): void {
    const { key, machine } = revocation
    const { world } = this.#site
    let reply = ''
    const onData = (chunk: Buffer): void => {
      reply += chunk.toString('latin1')
      if (!reply.endsWith('\n')) return
      stream.destroy()
      // Disks that are completely full cannot record any removal.
      if (reply.startsWith('SERVER_ERROR') && !reply.includes('disk space'))
        this.#miss(revocation, reply)
    }
    const address = { host: machine.host.name, port: CLIENT_PORT }
    const stream = this.#io.network.connect(address, { onData, onEnd() {}, onClose() {} })
    stream.write(world.chance(0.7) ? `delete ${key}\r\n` : `set ${key} 0 0 4\r\nuser\r\n`)
    world.after(GIVE_UP_MS, () => stream.destroy())
  }

  #miss(revocation: Revocation, why: string): void {
    this.#site.world.trace('applications', () => `${revocation.key} is not invalidated: ${why}`)
    this.#missed.add(revocation)
  }

  #read(revocation: Revocation): void {
    const { world, driver, machines } = this.#site
    const { key, machine } = revocation
    if (!machines.includes(machine) || this.#isForgotten(revocation))
      return void this.#missed.delete(revocation)
    // The requests that have waited for a frozen process may precede its look at the clock.
    if (machine.host.isPaused) return
    // The whole stop counts as a closed port, although a new connection may still be served.
    if (machine.isStopping) return
    const onReply = (reply: string): void => {
      if (reply.includes('admin') && !this.#isForgotten(revocation))
        driver.failLater('a revoked role stays revoked', `${key} at ${machine.host.name}`)
      if (reply.endsWith('END\r\n')) this.#missed.delete(revocation)
    }
    ask(world, this.#io, machine.host, `get ${key}\r\n`, onReply, REPLY_MS)
  }

  /** Whether the machine has lost all evidence. Only the package knows that an empty disk has had data. */
  #isForgotten({ machine, id, epoch }: Revocation): boolean {
    if (machine.id !== id && !machine.holdsPort) return true
    return this.mayLoseMarks && machine.peerList !== null && machine.host.epoch !== epoch
  }

  async checkRevoked(): Promise<void> {
    if (this.#missed.size === 0) return
    for (const revocation of [...this.#missed]) this.#read(revocation)
    await this.#site.world.runFor(REPLY_MS + 1)
  }
}
