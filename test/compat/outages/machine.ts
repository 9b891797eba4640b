/** A machine with its own network and mounts, an ext4 disk, and one service on port 11211. It needs root. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../../src/protocol/words.ts'
import { eventually } from '../../support/eventually.ts'
import { commandPath, kill, makeDirectory, PYTHON } from '../../support/processes.ts'
import { execute } from '../package/debian.ts'
import { type Bridge, Namespace } from '../package/network.ts'

export const START_TIMEOUT_MS = 60_000
const RAFTCACHED = [process.execPath, commandPath('raftcached')]
const RUNTIME_DIRECTORY = '/run/raftcached-serve'
const SERVICE = [
  'env',
  `RUNTIME_DIRECTORY=${RUNTIME_DIRECTORY}`,
  `RAFTCACHED_STARTS_FILE=${RUNTIME_DIRECTORY}/starts`,
  PYTHON,
  '-I',
  join(import.meta.dirname, 'service.py'),
]
/** A sparse file in memory, so that the machines do not wait for each other's syncs. */
const IMAGE = '/run/disk.img'
const MOUNT = `mount -o loop,errors=remount-ro,noinit_itable ${IMAGE} disk`

export function canCreateDisks(): boolean {
  const probe = 'hash mkfs.ext4 fsfreeze setpriv nc && losetup --find && ip link add type veth'
  return spawnSync('unshare', ['--net', '--mount', 'bash', '-c', probe]).status === 0
}

export class Machine {
  readonly namespace = new Namespace('--mount')
  /** Runs the command that follows on the machine, in a session of its own, as systemd does. */
  readonly wrapper = ['setsid', ...this.namespace.wrapper]
  /** Scripts run here. The disk is mounted at `disk`. */
  readonly directory = makeDirectory()
  readonly address: string
  /** The output of the service since the last `reset`. */
  log = ''
  readonly #bridge: Bridge
  readonly #cable: string
  #command: readonly string[] = []
  #service: ChildProcess | null = null

  private constructor(bridge: Bridge, number: number) {
    this.address = `10.0.0.${number}`
    this.#bridge = bridge
    this.#cable = `cable${number}`
  }

  static async create(bridge: Bridge, number: number): Promise<Machine> {
    const machine = new Machine(bridge, number)
    await bridge.addCable(machine.#cable, machine.namespace, machine.address)
    await machine.plug()
    // The commands look for a local service in /run, and must not find that of the host.
    await machine.run('mount -t tmpfs run /run; mkdir disk')
    return machine
  }

  plug(): Promise<void> {
    return this.#bridge.plug(this.#cable)
  }

  unplug(): Promise<void> {
    return this.#bridge.unplug(this.#cable)
  }

  /** @returns the output. @throws at the first command that fails. */
  async run(script: string, input = ''): Promise<string> {
    const [program = '', ...args] = this.wrapper
    const prelude = `cd ${shellWord(this.directory)}; raftcached() { ${RAFTCACHED.map(shellWord).join(' ')} "$@"; }`
    const running = execute(program, [...args, 'sh', '-ec', `${prelude}\n${script}`], {
      maxBuffer: 2 ** 26,
    })
    // The exit status reports a script that ends before it has read its input.
    running.child.stdin?.on('error', () => {}).end(input)
    return (await running).stdout
  }

  /** Sends requests of the text protocol to the service. @returns the replies. */
  ask(requests: string): Promise<string> {
    return this.run('nc -w 10 127.0.0.1 11211', `${requests}quit\r\n`)
  }

  async untilServing(): Promise<void> {
    const serves = async () =>
      (await this.ask('delete probe\r\nget probe\r\n')) === 'NOT_FOUND\r\nEND\r\n'
    await eventually(`${this.address} serves`, serves, START_TIMEOUT_MS)
  }

  /** Starts `raftcached serve` as the package's units do, with its data on the disk. */
  serve(host: string, flags: readonly string[]): void {
    const data = join(this.directory, 'disk/data')
    this.start([
      ...SERVICE,
      host,
      ...RAFTCACHED,
      'serve',
      '--sysexits',
      '-l',
      host,
      '--data',
      data,
      ...flags,
    ])
  }

  /** @param command By default, the previous command. */
  start(command = this.#command): void {
    const [program = '', ...args] = this.wrapper
    this.#command = command
    this.#service = spawn(program, [...args, 'setpriv', '--pdeathsig', 'KILL', ...command])
    for (const stream of [this.#service.stdout, this.#service.stderr]) {
      stream?.on('data', (chunk) => {
        this.log += chunk
      })
    }
  }

  stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    return kill(this.#service, signal)
  }

  /** Kills the service, and replaces the disk with an empty one. */
  async reset(): Promise<void> {
    await this.stop('SIGKILL')
    this.log = ''
    await this.run(`
      if mountpoint -q disk; then umount --lazy disk; rm ${IMAGE}; fi
      truncate --size 4G ${IMAGE}
      mkfs.ext4 -q -m 0 -E lazy_journal_init ${IMAGE}
      ${MOUNT}`)
  }

  async reboot(): Promise<void> {
    await this.stop('SIGTERM')
    await this.run(`umount disk; ${MOUNT}`)
    this.start()
  }

  async close(): Promise<void> {
    await this.stop('SIGKILL')
    this.namespace.close()
    rmSync(this.directory, { recursive: true })
  }
}
