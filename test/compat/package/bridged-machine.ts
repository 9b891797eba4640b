/** A container on a bridge, with memcached and the .deb. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Container } from './container.ts'
import { type Bridge, Namespace } from './network.ts'

export class BridgedMachine extends Container {
  readonly name: string
  readonly address: string
  readonly network: Namespace
  readonly #bridge: Bridge

  constructor(directory: string, bridge: Bridge, number: number) {
    const [name, network] = [`web${number}`, new Namespace()]
    super(join(directory, name), network.path)
    this.name = name
    this.address = `10.0.0.${number}`
    this.network = network
    this.#bridge = bridge
  }

  /** @param deb A file in the image's /root. */
  async install(image: Container, deb = 'raftcached_*.deb'): Promise<void> {
    await this.copyFrom(await image.withPackage(deb))
    await this.#bridge.addCable(this.name, this.network, this.address)
    await this.start()
    // Debian's installer writes this line.
    await this.run(`echo 127.0.1.1 ${this.name} >> /etc/hosts`)
  }

  /** Boots a copy of another machine's disk, with a machine ID of its own, as a cloud does. */
  async bootFrom(image: Container): Promise<void> {
    await this.copyFrom(image)
    writeFileSync(join(this.root, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`)
    await this.#bridge.addCable(this.name, this.network, this.address)
    await this.start()
  }

  override async start(): Promise<void> {
    await this.#bridge.plug(this.name)
    await super.start()
  }

  async whileCutOff(action: () => Promise<unknown>): Promise<void> {
    await this.#bridge.unplug(this.name)
    await action().finally(() => this.#bridge.plug(this.name))
  }

  /** A dead machine is silent: it resets no connection. */
  override async kill(): Promise<void> {
    await this.#bridge.unplug(this.name).finally(() => super.kill())
  }
}
