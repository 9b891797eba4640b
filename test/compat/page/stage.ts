/** A real cluster that serves the web page, and a real browser. */
import { existsSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { withLogin } from '../../../src/client/login.ts'
import { type ServerProcess, TestCluster } from '../../support/cluster.ts'
import { freePorts } from '../../support/ports.ts'
import { io } from '../../support/processes.ts'

/** Generous, because processes start slowly on a busy machine. */
const START_MS = 90_000
export const PASSWORD = 'sésame:1'
const USERS = `users 2\nanna admin * ${PASSWORD}\nrita read * ${PASSWORD}\n`

/** @throws Error if Chromium is missing, so that the page is never skipped silently. */
export function startBrowser(): Promise<Browser> {
  const places = (process.env.PATH ?? '').split(delimiter).flatMap((folder) => {
    return ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name))
  })
  const executablePath = process.env.CHROMIUM ?? places.find(existsSync)
  if (!executablePath) {
    throw new Error('no chromium in PATH: run test/install-peers.sh, or name one in CHROMIUM')
  }
  const onlyLoopback = '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost'
  return chromium.launch({
    executablePath,
    args: ['--disable-gpu', '--disable-quic', '--disable-lcd-text', onlyLoopback],
  })
}

export async function logIn(page: Page, user: string, password = PASSWORD): Promise<void> {
  await page.getByLabel('User').fill(user)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}

export class Stage {
  readonly cluster: TestCluster
  readonly authFile: string
  readonly #flags: string[] = []
  /** HTTP ports; the key null is the load balancer. */
  readonly #ports = new Map<ServerProcess | null, number>()

  private constructor(cluster: TestCluster) {
    this.cluster = cluster
    this.authFile = join(cluster.directory, 'users')
  }

  /** Starts a cluster and waits until all servers are voters. */
  static async start(
    serverCount: number,
    users: 'users' | 'noUsers',
    ...flags: string[]
  ): Promise<Stage> {
    const cluster = await TestCluster.prepare(serverCount, ...flags)
    const stage = new Stage(cluster)
    if (users === 'users') {
      writeFileSync(stage.authFile, USERS, { mode: 0o600 })
      stage.#flags.push('--auth-file', stage.authFile)
      cluster.serversIo = withLogin(io, { user: 'anna', password: PASSWORD })
    }
    try {
      cluster.startBalancer('--hport', `${await stage.#portFor(null)}`)
      for (const server of cluster.servers) await stage.startServer(server)
      await cluster.ready(START_MS)
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return stage
  }

  async startServer(server: ServerProcess): Promise<void> {
    this.cluster.startServer(server, '--hport', `${await this.#portFor(server)}`, ...this.#flags)
  }

  /** Avoids allocated ports, which look free until their process listens. */
  async #portFor(server: ServerProcess | null): Promise<number> {
    const { lbcport, lbsport, servers } = this.cluster
    const taken = [
      lbcport,
      lbsport,
      ...servers.flatMap(({ cport, sport }) => [cport, sport]),
      ...this.#ports.values(),
    ]
    while (!this.#ports.has(server)) {
      const port = await freePorts(1)
      if (!taken.includes(port)) this.#ports.set(server, port)
    }
    return this.#ports.get(server) ?? 0
  }

  /** @param server null for the load balancer. */
  urlOf(server: ServerProcess | null): string {
    return `http://127.0.0.1:${this.#ports.get(server)}`
  }

  get running(): ServerProcess[] {
    return this.cluster.servers.filter(({ process }) => process?.exitCode === null)
  }

  async idOf({ cport }: ServerProcess): Promise<string> {
    const { members } = await this.cluster.status()
    return members.find((member) => member.cport === cport)?.id ?? 'unknown'
  }

  /** Sends a request directly to a running server, bypassing the page. */
  ask(path: string, init: RequestInit = {}, user = 'anna'): Promise<Response> {
    const authorization = `Basic ${Buffer.from(`${user}:${PASSWORD}`).toString('base64')}`
    return fetch(this.urlOf(this.running[0] ?? null) + path, {
      ...init,
      headers: { ...init.headers, authorization },
    })
  }
}
