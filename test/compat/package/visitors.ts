/** Users who log in, return and log out all the time, and the web load balancer that sends them to the machines. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { WebMachine } from './web-machine.ts'

const PAUSE_MS = 100
const CHECKS_AT_ONCE = 4
/** Above this, the users of a store log in again instead of being joined by new ones. */
const USERS_MAX = 30

interface Period {
  readonly machine: WebMachine
  readonly fromMs: number
  readonly toMs: number
}

interface User {
  readonly session: string
  /** The only machine that has the session; null if the cluster has it. */
  home: WebMachine | null
  /** '' after a logout. */
  name: string
  written?: Period
  isBusy?: boolean
}

export class Visitors {
  longestPageMs = 0
  readonly #users = new Set<User>()
  readonly #members = new Set<WebMachine>()
  readonly #loops = new Map<WebMachine, Promise<void>>()
  readonly #open = new Set<WebMachine>()
  readonly #excused: Period[] = []
  readonly #faults: { readonly text: string; readonly period: Period }[] = []
  #count = 0

  open(...machines: WebMachine[]): void {
    for (const machine of machines.filter((each) => !this.#open.has(each))) {
      this.#open.add(machine)
      this.#loops.set(machine, this.#browse(machine))
    }
  }

  /** Returns when the machines' last pages are complete. */
  async drain(...machines: WebMachine[]): Promise<void> {
    for (const machine of machines) this.#open.delete(machine)
    for (const machine of machines) await this.#loops.get(machine)
  }

  /** From now on, the machine and the cluster must know each other's users. */
  share(machine: WebMachine): void {
    this.#members.add(machine)
    for (const user of this.#users) if (user.home === machine) user.home = null
  }

  /** In this time the machine's pages may fail, and its writes may be lost. */
  excuse(period: Period): void {
    this.#excused.push(period)
  }

  /** Kills a machine in the middle of its pages. Only those may fail. */
  async kill(machine: WebMachine): Promise<void> {
    const count = this.#faults.length
    await Promise.all([this.drain(machine), machine.kill()])
    const faults = this.#faults.splice(count)
    this.#faults.push(
      ...faults.filter(({ text }) => !text.startsWith(`a page of ${machine.name} `)),
    )
  }

  /** Sends every user to each machine that must know them. @returns the faults since the last call. */
  async check(machines: readonly WebMachine[] = [...this.#open]): Promise<string[]> {
    for (const machine of machines) {
      const users = this.#usersOf(machine)
      if (!users.some(({ name }) => name)) throw new Error(`${machine.name} has no users`)
      const work = async (): Promise<void> => {
        for (let user = users.pop(); user; user = users.pop()) await this.#visit(machine, user)
      }
      await Promise.all(Array.from({ length: CHECKS_AT_ONCE }, work))
    }
    return this.#faults
      .splice(0)
      .filter(({ period }) => !this.#excused.some((each) => overlap(each, period)))
      .map(({ text, period }) => `${new Date(period.fromMs).toISOString()}: ${text}`)
  }

  /** Logs a new user in. */
  async add(machine: WebMachine): Promise<void> {
    const session = `${++this.#count}`.padStart(26, 's')
    const user = { session, home: this.#homeOf(machine), name: '' }
    this.#users.add(user)
    await this.#visit(machine, user, `user${this.#count}`)
  }

  #homeOf(machine: WebMachine): WebMachine | null {
    return this.#members.has(machine) ? null : machine
  }

  #usersOf(machine: WebMachine): User[] {
    return [...this.#users].filter(({ home }) => home === this.#homeOf(machine))
  }

  async #browse(machine: WebMachine): Promise<void> {
    for (; this.#open.has(machine); await sleep(PAUSE_MS)) {
      if (this.#usersOf(machine).length < USERS_MAX) await this.add(machine)
      // The other half stays logged in from its first page to the end.
      const users = this.#usersOf(machine).filter(({ session }) => /[0-4]$/.test(session))
      const user = users[++this.#count % users.length]
      if (!user) continue
      await this.#visit(machine, user)
      await this.#visit(machine, user, user.name ? '' : `user${this.#count}`)
    }
  }

  /** @param newName Logs in, or with '' out. A user's first fault is also the last. */
  async #visit(machine: WebMachine, user: User, newName?: string): Promise<void> {
    while (user.isBusy) await sleep(10)
    if (!this.#users.has(user)) return
    user.isBusy = true
    const fromMs = Date.now()
    const query = newName === undefined ? '' : newName ? `login=${newName}` : 'logout'
    const shown = await machine.page(user.session, query).catch((error: Error) => error)
    const period = { machine, fromMs, toMs: Date.now() }
    user.isBusy = false
    if (typeof shown !== 'string') {
      const text = `a page of ${machine.name} has failed after ${period.toMs - fromMs} ms: ${shown.message}`
      return this.#fail(user, text, period)
    }
    this.longestPageMs = Math.max(this.longestPageMs, period.toMs - fromMs)
    if (newName !== undefined) Object.assign(user, { name: newName, written: period })
    if (shown === user.name) return
    const text = `${machine.name} shows "${shown}", but ${user.written?.machine.name} has stored "${user.name}"`
    this.#fail(user, text, user.written ?? period)
  }

  #fail(user: User, text: string, period: Period): void {
    this.#users.delete(user)
    this.#faults.push({ text, period })
  }
}

function overlap(a: Period, b: Period): boolean {
  return a.machine === b.machine && a.fromMs <= b.toMs && b.fromMs <= a.toMs
}
