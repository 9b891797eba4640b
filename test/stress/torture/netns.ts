/**
 * A network namespace for each server and the load balancer, each with a peer link and a client
 * link, so that clients can still reach a partitioned leader. Requires iproute2 and root.
 *
 *     namespace k:  p0 198.19.N.k ---- peer bridge, no address on the host
 *                   c0 198.18.N.k ---- client bridge, 198.18.N.254 on the host
 *
 * Names include this process's ID, and everything is removed on exit.
 */
import { execFile, spawnSync } from 'node:child_process'
import { promisify } from 'node:util'
import type { Place } from '../../support/cluster.ts'

const run = promisify(execFile)

async function ip(...args: string[]): Promise<string> {
  return (await run('ip', args, { timeout: 10_000 })).stdout
}

export type LinkName = 'p0' | 'c0'

export interface Machine {
  readonly place: Place
  readonly namespace: string
  readonly number: number
}

function addressOn({ place }: Machine, link: LinkName): string {
  return link === 'p0' ? place.sip : place.cip
}

export class Network {
  readonly #prefix = `rc${process.pid}`
  readonly #third: number
  readonly machines: Machine[] = []
  #isRemoved = false

  private constructor(third: number) {
    this.#third = third
  }

  /** @throws Error, after cleaning up, if namespaces cannot be created. */
  static async create(machineCount: number): Promise<Network> {
    if (process.getuid?.() !== 0) throw new Error('root privileges are required')
    const taken = await ip('-o', 'address', 'show')
    let third = process.pid % 256
    while (taken.includes(` 198.18.${third}.`)) third = (third + 1) % 256
    const network = new Network(third)
    process.once('exit', () => network.remove())
    try {
      await network.#create(machineCount)
    } catch (error) {
      network.remove()
      throw error
    }
    return network
  }

  async #create(machineCount: number): Promise<void> {
    for (const link of ['p0', 'c0'] as const) {
      await ip('link', 'add', this.#bridge(link), 'type', 'bridge')
      await ip('link', 'set', this.#bridge(link), 'up')
    }
    await ip('address', 'add', `198.18.${this.#third}.254/24`, 'dev', this.#bridge('c0'))
    for (let number = 1; number <= machineCount; number++) {
      const namespace = `raftcached-${process.pid}-${number}`
      const cip = `198.18.${this.#third}.${number}`
      const sip = `198.19.${this.#third}.${number}`
      const command = ['ip', 'netns', 'exec', namespace]
      const machine = { place: { cip, sip, command }, namespace, number }
      this.machines.push(machine)
      await ip('netns', 'add', namespace)
      await ip('-n', namespace, 'link', 'set', 'lo', 'up')
      for (const [link, address] of [
        ['p0', sip],
        ['c0', cip],
      ] as const) {
        const port = this.#port(machine, link)
        const peer = ['peer', 'name', link, 'netns', namespace]
        await ip('link', 'add', port, 'type', 'veth', ...peer)
        await ip('link', 'set', port, 'master', this.#bridge(link), 'up')
        await ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', link)
        await ip('-n', namespace, 'link', 'set', link, 'up')
      }
    }
  }

  /** Simulates a pulled cable: packets are dropped silently. */
  async unplug(machine: Machine, link: LinkName): Promise<void> {
    await ip('link', 'set', this.#port(machine, link), 'down')
  }

  async plug(machine: Machine, link: LinkName): Promise<void> {
    await ip('link', 'set', this.#port(machine, link), 'up')
  }

  /** The interface is down: sending fails at once. */
  async disable(machine: Machine, link: LinkName): Promise<void> {
    await ip('-n', machine.namespace, 'link', 'set', link, 'down')
  }

  async enable(machine: Machine, link: LinkName): Promise<void> {
    await ip('-n', machine.namespace, 'link', 'set', link, 'up')
  }

  /** Drops traffic in one direction, by sending it to a nonexistent MAC address. */
  async mute(from: Machine, to: Machine, link: LinkName = 'p0'): Promise<void> {
    const blackhole = ['lladdr', '02:00:00:00:00:01', 'nud', 'permanent']
    await ip(
      '-n',
      from.namespace,
      'neigh',
      'replace',
      addressOn(to, link),
      'dev',
      link,
      ...blackhole,
    )
  }

  async unmute(from: Machine, to: Machine, link: LinkName = 'p0'): Promise<void> {
    // Use flush, which succeeds even if an interface restart has already removed the entry.
    const muted = ['to', addressOn(to, link), 'dev', link, 'nud', 'permanent']
    await ip('-n', from.namespace, 'neigh', 'flush', ...muted)
  }

  /** Synchronous, so that it can run in an exit handler. */
  remove(): void {
    if (this.#isRemoved) return
    this.#isRemoved = true
    for (const machine of this.machines) {
      for (const link of ['p0', 'c0'] as const) {
        spawnSync('ip', ['link', 'del', this.#port(machine, link)])
      }
      spawnSync('ip', ['netns', 'del', machine.namespace])
    }
    for (const link of ['p0', 'c0'] as const) spawnSync('ip', ['link', 'del', this.#bridge(link)])
  }

  #bridge(link: LinkName): string {
    return `${this.#prefix}${link}`
  }

  #port({ number }: Machine, link: LinkName): string {
    return `${this.#prefix}${link}${number}`
  }
}
