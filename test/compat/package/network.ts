/** A bridge between network namespaces. None of them has a route to the host or beyond. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { execute } from './debian.ts'

export class Namespace {
  /** It ends with its input, and so cannot outlast the test. */
  readonly #holder: ChildProcessWithoutNullStreams
  readonly #created: Promise<unknown>
  readonly pid: number | undefined
  readonly path: string
  /** Runs the command that follows in the namespace, once a call of `ip` has resolved. */
  readonly wrapper: readonly string[]

  /** @param flags Further namespaces of unshare(1), such as `--mount`. */
  constructor(...flags: string[]) {
    this.#holder = spawn('unshare', ['--net', ...flags, 'sh', '-c', 'echo; exec cat'])
    this.#created = once(this.#holder.stdout, 'data')
    this.pid = this.#holder.pid
    this.path = `/proc/${this.pid}/ns/net`
    this.wrapper = ['nsenter', `--target=${this.pid}`, '--net', ...flags]
  }

  /** Runs commands of ip(8). */
  async ip(...commands: string[]): Promise<void> {
    await this.#created
    for (const command of commands)
      await execute('nsenter', [`--net=${this.path}`, 'ip', ...command.split(' ')])
  }

  close(): void {
    this.#holder.stdin.end()
  }
}

export class Bridge extends Namespace {
  create(): Promise<void> {
    return this.ip('link add name br0 up type bridge')
  }

  /** The cable starts unplugged. */
  async addCable(name: string, host: Namespace, address: string): Promise<void> {
    await host.ip('link set lo up')
    await this.ip(`link add name ${name} up type veth peer name eth0 netns ${host.pid}`)
    await host.ip(`address add ${address}/24 dev eth0`, 'link set eth0 up')
  }

  plug(name: string): Promise<void> {
    return this.ip(`link set ${name} master br0`)
  }

  unplug(name: string): Promise<void> {
    return this.ip(`link set ${name} nomaster`)
  }
}
