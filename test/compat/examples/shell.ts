/** Runs the manual's shell commands in a temporary directory, with this checkout and test ports. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../support/ports.ts'
import { makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { type Ports, withPorts } from './pages.ts'
import { Script } from './script.ts'

const FUNCTIONS = ['store', 'client', 'raftcached']
  .map((name) => `${name}() { "$NODE" "$BIN/${name}.js" "$@"; }`)
  .concat('npx() { "$@"; }')
  .join('\n')
const SERVERS_MAX = 6

export class Shell {
  readonly directory = makeDirectory()
  readonly #ports: Ports
  readonly #env: NodeJS.ProcessEnv
  /** The running `store up`, which a reader would have in another terminal. */
  #cluster: Script | null = null

  constructor(ports: Ports, env: NodeJS.ProcessEnv = {}) {
    this.#ports = ports
    this.#env = {
      ...process.env,
      NODE: process.execPath,
      BIN: join(ROOT, 'dist', 'bin'),
      RAFTCACHED_LBPORT: String(ports.balancer),
      ...env,
    }
  }

  /** For pages that start their own cluster. */
  static async withFreePorts(): Promise<Shell> {
    const balancer = await freePorts(3 + 3 * SERVERS_MAX)
    const first = (range: number): number => balancer + 3 + range * SERVERS_MAX
    const three = (range: number): number[] => [0, 1, 2].map((at) => first(range) + at)
    return new Shell(
      { balancer, clients: three(0), http: three(1) },
      {
        RAFTCACHED_LBCPORT: String(balancer),
        RAFTCACHED_LBSPORT: String(balancer + 1),
        RAFTCACHED_LBHPORT: String(balancer + 2),
        RAFTCACHED_CPORT: String(first(0)),
        RAFTCACHED_HPORT: String(first(1)),
        RAFTCACHED_SPORT: String(first(2)),
      },
    )
  }

  /** @returns the output. @throws if the command fails. */
  async run(line: string): Promise<string> {
    const command = line.replace(/^npm start( --(?= ))?/, 'store up')
    if (/^store up\b/.test(command)) {
      await this.#cluster?.stop('SIGINT')
      this.#cluster = this.#start(command)
      // It prints this hint once the cluster is ready.
      await this.#cluster.hear(/Ctrl-C/)
      return this.#cluster.output
    }
    const script = this.#start(command)
    if (!/ --(watch|follow)$/.test(command)) return script.end()
    await script.hear(/\S/)
    await script.stop()
    return script.output
  }

  async close(): Promise<void> {
    await this.#cluster?.stop('SIGINT')
    rmSync(this.directory, { recursive: true })
  }

  #start(command: string): Script {
    const text = `${FUNCTIONS}\n${withPorts(command, this.#ports)}`
    return new Script('sh', ['-c', text], this.#env, this.directory)
  }
}
