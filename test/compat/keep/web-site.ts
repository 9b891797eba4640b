/** A real program that serves HTTP on loopback until the end of the test, and a browser for it. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { connect } from 'node:net'
import { onTestFinished } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { kill, makeDirectory } from '../../support/processes.ts'

const START_MS = 60_000
const LOG_SHOWN = 4_000

export class WebServer {
  readonly directory = makeDirectory()
  readonly port: number
  #argv: readonly string[] = []
  #child: ChildProcess | null = null
  #log = ''

  private constructor(port: number) {
    this.port = port
  }

  static async prepare(): Promise<WebServer> {
    const server = new WebServer(await freePorts(1))
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') console.error(server.#log.slice(-LOG_SHOWN))
      await kill(server.#child)
      rmSync(server.directory, { recursive: true, force: true })
    })
    return server
  }

  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  /** @param argv As for `env`, so it may begin with variables. */
  async start(...argv: string[]): Promise<void> {
    this.#argv = argv
    this.#child = spawn('env', argv, { cwd: this.directory })
    for (const output of [this.#child.stdout, this.#child.stderr]) {
      output?.on('data', (chunk) => {
        this.#log += chunk
      })
    }
    const listens = () => {
      const socket = connect(this.port, '127.0.0.1')
      return once(socket, 'connect').finally(() => socket.destroy())
    }
    await eventually(`${argv.join(' ')} listens`, listens, START_MS)
  }

  async restart(): Promise<void> {
    await kill(this.#child)
    await this.start(...this.#argv)
  }
}

export class Browser {
  readonly cookies = new Map<string, string>()
  readonly #server: WebServer

  constructor(server: WebServer) {
    this.#server = server
  }

  get cookieHeader(): string {
    return [...this.cookies].map(([name, value]) => `${name}=${value}`).join('; ')
  }

  /** Posts the form if there is one, and follows redirections. @returns the page. */
  async open(path: string, form?: Record<string, string>): Promise<string> {
    const response = await fetch(new URL(path, `http://${this.#server.address}`), {
      headers: { cookie: this.cookieHeader, connection: 'close' },
      redirect: 'manual',
      ...(form && { method: 'POST', body: new URLSearchParams(form) }),
    })
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^\s*(.*?)=([^;]*)/.exec(line) ?? []
      if (/max-age=0/i.test(line)) this.cookies.delete(name)
      else this.cookies.set(name, value)
    }
    const [page, location] = [await response.text(), response.headers.get('location')]
    return location === null ? page : this.open(location)
  }
}

export interface WebSite {
  readonly server: WebServer
  /** Also fills the program's cache. */
  logIn(browser: Browser, user: string): Promise<unknown>
  /** Empty if nobody is logged in. */
  userOf(browser: Browser): Promise<string>
}
