/**
 * Holds listening sockets as systemd does, and runs a `store` command on them again and again. A shell
 * holds the sockets, because Node.js would accept their connections.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import net from 'node:net'
import { eventually } from './eventually.ts'
import { commandPath, kill } from './processes.ts'

const SUPERVISOR = `while read -r command; do
  sh -c 'echo "started $$"; export LISTEN_PID=$$; eval "exec $0"' "$command" </dev/null
  echo "exited $?"
done`

export class ServiceManager {
  /** The output of the latest process. */
  log = ''
  readonly #shell: ChildProcess

  private constructor(shell: ChildProcess) {
    this.#shell = shell
    for (const stream of [shell.stdout, shell.stderr]) {
      stream?.on('data', (chunk) => {
        this.log += chunk
      })
    }
  }

  /** @param places Ports of the loopback interface, or paths of Unix sockets. */
  static async listen(...places: (number | string)[]): Promise<ServiceManager> {
    const servers = places.map((place) => {
      const server = net.createServer()
      return typeof place === 'number' ? server.listen(place, '127.0.0.1') : server.listen(place)
    })
    await Promise.all(servers.map((server) => once(server, 'listening')))
    const fds = servers.map(
      (server) => (server as unknown as { _handle: { fd: number } })._handle.fd,
    )
    const shell = spawn('sh', ['-c', SUPERVISOR], {
      stdio: ['pipe', 'pipe', 'pipe', ...fds],
      env: { ...process.env, LISTEN_FDS: `${fds.length}` },
    })
    // Closing a server removes its socket file.
    const paths = places.filter((place) => typeof place === 'string')
    for (const path of paths) renameSync(path, `${path}.aside`)
    for (const server of servers) server.close()
    for (const path of paths) renameSync(`${path}.aside`, path)
    return new ServiceManager(shell)
  }

  /** Starts the command again after each exit, until it serves clients. */
  async keepStarting(args: readonly (string | number)[]): Promise<void> {
    await this.start(args).catch((error) => {
      if (this.#status !== 1) throw error
      return this.keepStarting(args)
    })
  }

  /** Resolves once the process serves clients. @throws Error with its output if it exits instead. */
  async start(args: readonly (string | number)[], program = commandPath('store')): Promise<void> {
    this.log = ''
    const words = [process.execPath, program, ...args].map((word) => `'${word}'`)
    this.#shell.stdin?.write(`${words.join(' ')}\n`)
    await eventually('it starts', () => /listening on|for clients at|^exited/m.test(this.log))
    if (this.#status !== null) throw new Error(this.log)
  }

  /** The ID of the latest process. */
  get pid(): number | null {
    const [, pid] = /^started (\d+)$/m.exec(this.log) ?? []
    return pid === undefined ? null : Number(pid)
  }

  /** @returns the exit status. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const { pid } = this
    if (pid === null) return null
    if (this.#status === null) process.kill(pid, signal)
    await eventually('it exits', () => this.#status !== null)
    return this.#status
  }

  async close(): Promise<void> {
    await this.stop('SIGKILL')
    await kill(this.#shell)
  }

  get #status(): number | null {
    const [, status] = /^exited (\d+)$/m.exec(this.log) ?? []
    return status === undefined ? null : Number(status)
  }
}
