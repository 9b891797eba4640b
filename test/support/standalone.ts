/** A `raftcached serve` process on free loopback ports, with its data in a temporary directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from './ports.ts'
import { commandPath, kill, makeDirectory } from './processes.ts'
import { TextClient } from './text-client.ts'

export class TestStandalone {
  readonly directory = makeDirectory()
  readonly data = join(this.directory, 'data')
  /** The next port is for HTTP, and the one after it is spare. */
  readonly port: number
  /** The standard error output of the latest process. */
  log = ''
  /** Added to the environment of later starts. */
  env: Record<string, string> = {}
  /** The `store` program of later starts, which may be that of another build. */
  program = commandPath('store')
  #process: ChildProcess | null = null

  private constructor(port: number) {
    this.port = port
  }

  static async prepare(): Promise<TestStandalone> {
    return new TestStandalone(await freePorts(3))
  }

  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  get pid(): number {
    return this.#process?.pid as number
  }

  /** The arguments of `store`. */
  args(...flags: string[]): string[] {
    const ports = ['-p', `${this.port}`, '--hport', `${this.port + 1}`]
    return ['serve', ...ports, '--data', this.data, ...flags]
  }

  /** Resolves once it listens. @throws Error with its output if it exits instead. */
  start(...flags: string[]): Promise<void> {
    const argv = [this.program, ...this.args(...flags)]
    const child = spawn(process.execPath, argv, {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { ...process.env, ...this.env },
    })
    this.#process = child
    this.log = ''
    return new Promise((resolve, reject) => {
      child.once('close', (status) => reject(new Error(`status ${status}: ${this.log}`)))
      child.stderr.on('data', (chunk) => {
        this.log += chunk
        if (this.log.includes('listening on')) resolve()
      })
    })
  }

  async connect(): Promise<TextClient> {
    const client = await TextClient.connect(this.port)
    if (!client) throw new Error(`${this.address} refuses connections: ${this.log}`)
    return client
  }

  /** The reply to `stats`, or to `stats settings`. */
  async stats(group = ''): Promise<Record<string, string>> {
    const client = await this.connect()
    const stats: Record<string, string> = {}
    let line = await client.request(`stats ${group}\r\n`)
    for (; line.startsWith('STAT '); line = await client.line()) {
      const [, name = '', value = ''] = line.split(' ')
      stats[name] = value
    }
    client.close()
    return stats
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    return kill(this.#process, signal)
  }

  /** Kills the process and removes the data. */
  async stop(): Promise<void> {
    await this.kill()
    rmSync(this.directory, { recursive: true, force: true })
  }
}
