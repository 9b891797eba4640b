/**
 * A model of systemd during one boot. It reads the packaged units, and knows only the settings on which the
 * procedures rely. contract.ts compares it with the real systemd.
 */
import { FINALIZE_COMMAND } from '../../../../src/io/firewall.ts'
import { type Address, sleep } from '../../../../src/io/io.ts'
import { parseListener } from '../../../../src/io/listen-points.ts'
import type { UnitState } from '../../../../src/io/service-host.ts'
import { parseEnvironmentFile } from '../../../../src/options/environment-file.ts'
import type { Variables } from '../../../../src/options/parser.ts'
import { fail } from '../checks/invariants.ts'
import { ActivatedSocket } from './activated-socket.ts'
import type { ModelMachine } from './machine.ts'
import type { ModelProcess } from './process.ts'
import { UNIT_DIRECTORIES, UnitFile } from './unit-file.ts'

export const SYSTEMD_VERSION = 252
const RESTART_MS = 200
const EXEC_MS = [5, 60] as const

export interface Launch {
  readonly unit: string
  readonly process: ModelProcess
  readonly command: readonly string[]
  readonly variables: Variables
  readonly socket: ActivatedSocket | null
}

/** @returns a handler of the stop signal, once the program is ready. */
export type UnitProgram = (launch: Launch) => Promise<(signal: string) => void>

class Unit {
  readonly name: string
  file = new UnitFile('')
  state: 'inactive' | 'activating' | 'active' | 'deactivating' | 'failed' = 'inactive'
  /** Set for a transient unit. */
  program: UnitProgram | null = null
  process: ModelProcess | null = null
  socket: ActivatedSocket | null = null
  onSignal: ((signal: string) => void) | null = null
  starting: Promise<void> | null = null
  exited: Promise<unknown> = Promise.resolve()
  /** A stop cancels the starts and restarts that were requested before. */
  stopCount = 0
  restartCount = 0

  constructor(name: string) {
    this.name = name
  }
}

export class ModelManager {
  readonly #machine: ModelMachine
  readonly #init: ModelProcess
  readonly #program: UnitProgram
  readonly #units = new Map<string, Unit>()
  #aliases = new Map<string, string>()

  constructor(machine: ModelMachine, program: UnitProgram) {
    this.#machine = machine
    this.#program = program
    this.#init = machine.spawn()
    this.reload()
    for (const name of machine.enabled) this.queueStart(name)
  }

  reload(): void {
    const { files, enabled, world } = this.#machine
    const aliases = new Map<string, string>()
    const names = UNIT_DIRECTORIES.flatMap((directory) => files.disk.namesIn(directory))
    for (const name of new Set([...names, ...this.#units.keys()])) {
      const unit = this.#unitNamed(name)
      if (unit.program || name.endsWith('.d')) continue
      unit.file = UnitFile.read(files, name)
      const alias = unit.file.last('Alias')
      if (!alias || !enabled.has(name)) continue
      aliases.set(alias, name)
      unit.file = UnitFile.read(files, name, alias)
      if (!this.#aliases.has(alias) && (unit.process || this.processOf(alias)))
        world.soon(() => fail('only stopped services are merged by an alias', alias))
    }
    this.#aliases = aliases
  }

  /** Ignores aliases. */
  processOf(name: string): ModelProcess | null {
    return this.#units.get(name)?.process ?? null
  }

  textOf(name: string): string {
    return this.#resolve(name).file.text
  }

  stateOf(name: string): UnitState {
    const { name: id, file, state, starting, restartCount } = this.#resolve(name)
    const [path = '', ...dropInPaths] = file.paths
    return {
      id,
      loadState: file.text ? 'loaded' : 'not-found',
      activeState: state,
      hasJob: starting !== null || state === 'deactivating',
      restartCount,
      isEnabled: this.#machine.enabled.has(id),
      path,
      dropInPaths,
      type: file.last('Type'),
      user: file.last('User'),
      command: file.words('ExecStart'),
      environment: {},
      environmentFiles: file.all('EnvironmentFile').map((each) => each.replace(/^-/, '')),
      listen: file.all('ListenStream'),
      boundBy: [],
      dependents: [],
    }
  }

  start(name: string, isAlone = false): Promise<void> {
    const unit = this.#resolve(name)
    if (unit.starting) return unit.starting
    const job = this.#start(unit, isAlone).finally(() => {
      if (unit.starting === job) unit.starting = null
    })
    unit.starting = job
    return job
  }

  queueStart(name: string): void {
    this.#machine.world.hasPromises = true
    this.start(name).catch(() => {})
  }

  async startTransient(name: string, text: string, program = this.#program): Promise<void> {
    const unit = this.#resolve(name)
    if (unit.file.text) throw new Error(`Unit ${name} already exists`)
    unit.file = new UnitFile(text)
    unit.program = program
    await this.start(name)
  }

  async stop(name: string): Promise<void> {
    const unit = this.#resolve(name)
    unit.stopCount++
    unit.starting = null
    unit.socket?.release(this.#init)
    unit.socket = null
    if (!unit.process) {
      if (unit.state !== 'failed') unit.state = 'inactive'
    } else if (unit.state !== 'deactivating') {
      unit.state = 'deactivating'
      const signal = unit.file.last('KillSignal')
      if (signal === 'SIGKILL' || !unit.onSignal) unit.process.exit()
      else unit.onSignal(signal)
    }
    await unit.exited
  }

  restart(name: string): Promise<void> {
    void this.stop(name)
    return this.start(name, true)
  }

  async #start(unit: Unit, isAlone: boolean): Promise<void> {
    const { name, file, stopCount } = unit
    if (!file.text) throw new Error(`Unit ${name} not found`)
    if (unit.state === 'deactivating') await unit.exited
    if (!isAlone) await this.#satisfyDependencies(unit)
    if (unit.stopCount !== stopCount || !this.#init.isAlive)
      throw new Error(`Job for ${name} canceled`)
    const holds = (condition: string): boolean =>
      condition.startsWith('!') === !this.#machine.files.disk.kindOf(condition.replace('!', ''))
    if (unit.state === 'active' || !file.all('ConditionPathExists').every(holds)) return
    await (name.endsWith('.socket') ? this.#listen(unit) : this.#execute(unit))
  }

  async #satisfyDependencies({ name, file }: Unit): Promise<void> {
    for (const required of file.words('Requires')) await this.start(required)
    for (const other of this.#units.values()) {
      if (
        file.words('Conflicts').includes(other.name) ||
        other.file.words('Conflicts').includes(name)
      )
        await this.stop(other.name)
    }
  }

  async #listen(unit: Unit): Promise<void> {
    const service = this.#resolve(unit.name.replace('.socket', '.service'))
    if (service.process || this.#machine.cannotStart(unit.name, {}))
      throw new Error(`Job for ${unit.name} failed`)
    const { file } = unit
    await this.#runCommands(file.all('ExecStartPre'))
    const socket = new ActivatedSocket()
    const address = parseListener(file.last('ListenStream')) as Address
    socket.listener = await this.#init.io.network.listen(address, (stream) => {
      socket.receive(stream)
      this.#maybeActivate(service)
    })
    socket.hold(this.#init)
    unit.socket = socket
    await this.#runCommands(file.all('ExecStartPost'))
    if (unit.socket !== socket) throw new Error(`Job for ${unit.name} canceled`)
    unit.state = 'active'
  }

  /** Knows only the commands with which a socket replaces memcached. */
  async #runCommands(lines: readonly string[]): Promise<void> {
    const { io } = this.#init
    for (const line of lines) {
      await sleep(io.timers, this.#machine.world.between(...EXEC_MS))
      const host = this.#machine.hostOf(this.#init)
      const [program, ...words] = line.split(' ').filter((word) => !word.startsWith('-'))
      const [first = '', ...rest] = words
      const dateFile = /date \+%%s%%3N >([^']+)/.exec(line)?.[1]
      if (dateFile) await host.writeFile(dateFile, `${Math.ceil(io.clock.wallMs())}`)
      else if (line === FINALIZE_COMMAND) {
        if (!this.#machine.firewall.finalize(this.#machine.world.nowMs))
          throw new Error(`${line} failed`)
      } else if (line.includes('nft ')) await host.releasePorts()
      else if (program === 'rm') for (const path of words) await host.remove(path)
      else if (first === 'stop') await host.stop(rest.join())
      else if (first === 'enable') await host.enable(...rest)
      else if (program !== 'test' || !(await host.stat(first))) throw new Error(`${line} failed`)
    }
  }

  #maybeActivate(service: Unit): void {
    const isStopped = service.state === 'inactive' || service.state === 'failed'
    if (isStopped && this.#socketOf(service)?.socket?.hasBacklog) this.queueStart(service.name)
  }

  #execute(unit: Unit): Promise<void> {
    const { name, file } = unit
    const { files, world, ip } = this.#machine
    const texts = this.stateOf(name).environmentFiles.map((path) => files.textOf(path) ?? '')
    const variables = parseEnvironmentFile(texts.join('\n'), SYSTEMD_VERSION)
    const process = this.#machine.spawn()
    const socket = this.#socketOf(unit)?.socket ?? null
    world.trace(ip, () => `${name} starts`)
    unit.process = process
    unit.state = file.last('Type') === 'notify' ? 'activating' : 'active'
    unit.exited = new Promise((resolve) => process.onExit(resolve))
    process.onExit((status) => this.#handleExit(unit, status))
    socket?.hold(process)
    const run = async (): Promise<void> => {
      await sleep(process.io.timers, unit.state === 'active' ? 0 : world.between(...EXEC_MS))
      if (this.#machine.cannotStart(name, variables)) throw new Error('a lasting fault')
      const launch = { unit: name, process, command: file.words('ExecStart'), variables, socket }
      unit.onSignal = await process.whileAlive(() => (unit.program ?? this.#program)(launch))
      unit.state = 'active'
    }
    return new Promise((resolve, reject) => {
      if (unit.state === 'active') resolve()
      process.onExit(() => reject(new Error(`Job for ${name} failed`)))
      run().then(resolve, (error) => {
        world.trace(ip, () => `${name}: ${error}`)
        process.exit(1)
      })
    })
  }

  #handleExit(unit: Unit, status: number): void {
    const { name, file, stopCount } = unit
    const { files, world, ip } = this.#machine
    const { timers } = this.#init.io
    world.trace(ip, () => `${name} exits with ${status}`)
    const isFinal = file.last('RestartPreventExitStatus') === `${status}`
    const policies = status === 0 ? ['always'] : ['always', 'on-failure']
    const restarts =
      unit.state !== 'deactivating' && !isFinal && policies.includes(file.last('Restart'))
    unit.process = null
    unit.onSignal = null
    unit.state = status === 0 ? 'inactive' : 'failed'
    if (unit.program) this.#units.delete(name)
    for (const directory of file.all('RuntimeDirectory'))
      files.disk.moveDirectory(`/run/${directory}`, null)
    // The service's ExecStopPost= does this.
    const socket = this.#socketOf(unit)
    if (isFinal && socket) void this.stop(socket.name)
    if (!restarts) return timers.soon(() => this.#maybeActivate(unit))
    unit.state = 'activating'
    timers.after(RESTART_MS, () => {
      if (unit.stopCount !== stopCount || unit.process) return
      unit.restartCount++
      unit.state = 'inactive'
      this.queueStart(name)
    })
  }

  #socketOf({ name }: Unit): Unit | undefined {
    return this.#units.get(name.replace('.service', '.socket'))
  }

  #resolve(name: string): Unit {
    return this.#unitNamed(this.#aliases.get(name) ?? name)
  }

  #unitNamed(name: string): Unit {
    const unit = this.#units.get(name) ?? new Unit(name)
    this.#units.set(name, unit)
    return unit
  }
}
