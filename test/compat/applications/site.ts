/** The machines and the users of one column of the table. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { CLIENT_SETTINGS } from '../../../src/protocol/programs/client-settings.ts'
import { BridgedMachine } from '../package/bridged-machine.ts'
import type { Container } from '../package/container.ts'
import { Bridge } from '../package/network.ts'
import { APPLICATIONS, type Application } from './applications.ts'
import { Browser } from './browser.ts'
import { type Experience, Users } from './users.ts'

export interface Column {
  readonly title: string
  readonly server: 'memcached' | 'raftcached'
  readonly hasOurSettings: boolean
}

export class Site {
  readonly column: Column
  readonly machines: readonly [BridgedMachine, BridgedMachine, BridgedMachine]
  /** The machine to which the web load balancer sends everyone. */
  front: BridgedMachine
  readonly #bridge = new Bridge()
  readonly #users = APPLICATIONS.map((each) => new Users(each, () => this.newBrowser()))

  constructor(directory: string, column: Column) {
    const machine = (number: number) => new BridgedMachine(directory, this.#bridge, number)
    this.column = column
    this.machines = [machine(1), machine(2), machine(3)]
    this.front = this.machines[0]
  }

  async start(image: Container): Promise<void> {
    await this.#bridge.create()
    const started = this.machines.map((machine) => this.#startMachine(machine, image))
    // No machine may still be booting when a failure leads to the cleanup.
    await Promise.allSettled(started)
    await Promise.all(started)
  }

  async stop(): Promise<void> {
    await Promise.allSettled(this.machines.map((machine) => machine.kill()))
    for (const { network } of this.machines) network.close()
    this.#bridge.close()
  }

  newBrowser(): Browser {
    return new Browser(() => this.front)
  }

  async browseDuring<T>(step: () => Promise<T>): Promise<[T, ...Experience[]]> {
    await Promise.all(this.#users.map((users) => users.logIn()))
    const running = step()
    return Promise.all([running, ...this.#users.map((users) => users.experience(running))])
  }

  /** Returns when they are browsing there. */
  async moveUsersTo(machine: BridgedMachine): Promise<void> {
    // The first pages compile the application, which is no wait for the store.
    await Promise.all(APPLICATIONS.map((each) => each.logIn(new Browser(() => machine))))
    this.front = machine
    await Promise.all(this.#users.map((users) => users.awaitGoodPages()))
  }

  async #startMachine(machine: BridgedMachine, image: Container): Promise<void> {
    await machine.install(image)
    if (!this.column.hasOurSettings) return
    for (const application of APPLICATIONS) addOurSettings(machine, application)
  }
}

export function addOurSettings(machine: Container, { name, settingsFile }: Application): void {
  const { lines = [] } = CLIENT_SETTINGS.find(({ software }) => software === name) ?? {}
  for (const line of lines) appendFileSync(join(machine.root, settingsFile), `${line}\n`)
}
