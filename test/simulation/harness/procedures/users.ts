/** The users of one machine, who log in and out at its port, and what their sessions must be afterwards. */
import type { Io } from '../../../../src/io/io.ts'
import { fail } from '../checks/invariants.ts'
import { emptyStats } from '../clients/memcached-client.ts'
import type { ModelMachine } from '../service-host/machine.ts'
import { ModelProcess } from '../service-host/process.ts'

export const USER_PREFIX = 'memc.sess.key.'
const PORT = { host: '127.0.0.1', port: 11_211 }
/** As in the manual's clients. */
const TIMEOUT_MS = 6_000
const FIRST_LOGINS = 6
/** How long after its reply a fill may still be unsynced, on these machines' disks. */
const UNSYNCED_MS = 100

/** In Unix milliseconds. */
type TimeSpan = readonly [fromMs: number, toMs: number]

export interface LossWindow {
  readonly span: TimeSpan
  /** Whether only logins may be lost. */
  readonly isOfLogins: boolean
}

/** The last write of a session. */
interface Write {
  readonly isLogin: boolean
  /** A login without a prefix, at a server whose whole cache is on disk. */
  readonly isFill: boolean
  readonly span: TimeSpan
}

export class MachineUsers {
  readonly stats = emptyStats()
  readonly #machine: ModelMachine
  /** Outlasts a reboot. */
  readonly #io: Io
  /** A session is absent while the outcome of its last write is unknown. */
  readonly #sessions = new Map<string, Write>()

  /** Whether every second session has no prefix. */
  readonly hasBareIds: boolean

  constructor(machine: ModelMachine, hasBareIds: boolean) {
    this.hasBareIds = hasBareIds
    this.#machine = machine
    this.#io = new ModelProcess(machine, 0).io
  }

  get wallMs(): number {
    return this.#io.clock.wallMs()
  }

  async logIn(): Promise<void> {
    await Promise.all(Array.from({ length: FIRST_LOGINS }, () => this.#write()))
  }

  /** One user logs in, or one logs out. */
  visit(): void {
    const { world } = this.#machine
    const keys = [...this.#sessions].filter(([, { isLogin }]) => isLogin).map(([key]) => key)
    void this.#write(
      keys.length > FIRST_LOGINS / 2 && world.chance(0.5) ? world.pick(keys) : undefined,
    )
  }

  /** @param loggedIn The session that ends. Without one, a new session begins. */
  async #write(loggedIn?: string): Promise<void> {
    const { world, ip } = this.#machine
    const number = ++this.stats.operationCount
    const id = `${ip}-${number}`
    const isBare = this.hasBareIds && number % 2 === 0
    const key = loggedIn ?? (isBare ? bareId(id) : USER_PREFIX + id)
    const before = this.#sessions.get(key)
    const startMs = this.wallMs
    this.#sessions.delete(key)
    const reply = await this.ask([loggedIn ? `md ${key}` : `ms ${key} 1 T86400\r\nx`])
    world.trace(ip, () => `${loggedIn ? 'logout' : 'login'} of ${key}: ${reply}`)
    if (reply === 'refused') {
      this.stats.refusedCount++
      if (before) this.#sessions.set(key, before)
    } else if (/^(HD|NF)/.test(reply)) {
      this.stats.storedCount++
      const isFill = !loggedIn && isBare && this.#machine.server.replica?.volatileCache === null
      this.#sessions.set(key, { isLogin: !loggedIn, isFill, span: [startMs, this.wallMs] })
    } else this.stats.unknownCount++
  }

  /** The last fills now have an unknown outcome: see docs/guarantees.md#durability. */
  notePowerCut(): void {
    for (const [key, { isFill, span }] of this.#sessions) {
      const [, repliedMs] = span
      if (isFill && this.wallMs - repliedMs <= UNSYNCED_MS) this.#sessions.delete(key)
    }
  }

  /** @returns `HD` if the port stores a session, or else `refused`, `reset`, `timeout` or an error. */
  async probe(): Promise<string> {
    const keys = [`${USER_PREFIX}probe`, ...(this.hasBareIds ? [bareId('probe')] : [])]
    const reply = await this.ask(keys.map((key) => `ms ${key} 1 T86400\r\nx`))
    return reply.startsWith('HD') ? 'HD' : reply
  }

  /**
   * @param reader The users at whose port the sessions must be.
   * @param windows The times whose writes may be lost.
   * @param emptiedMs The logins before this time may be lost, but not the logouts.
   */
  async check(
    reader: MachineUsers,
    windows: readonly LossWindow[] = [],
    emptiedMs = 0,
  ): Promise<void> {
    const sessions = [...this.#sessions]
    const replies = (await reader.ask(sessions.map(([key]) => `mg ${key} s`))).split('\r\n')
    for (const [at, [key, write]] of sessions.entries()) {
      const {
        isLogin,
        span: [startMs, endMs],
      } = write
      const isExcused =
        (isLogin && startMs < emptiedMs) ||
        windows.some(
          ({ span: [fromMs, toMs], isOfLogins }) =>
            (isLogin || !isOfLogins) && endMs >= fromMs && startMs <= toMs,
        )
      if (
        isExcused ||
        this.#sessions.get(key) !== write ||
        replies[at]?.startsWith(isLogin ? 'HD' : 'EN')
      )
        continue
      fail(
        isLogin ? 'no session is lost' : 'no logout is undone',
        `${key} at ${reader.#machine.ip}: ${replies[at] ?? replies[0]}`,
      )
    }
  }

  /** Uses a new connection, as a PHP page does. */
  ask(requests: readonly string[]): Promise<string> {
    return new Promise((resolve) => {
      let received = ''
      let isOpen = false
      const finish = (reply: string): void => {
        timer.cancel()
        stream.destroy()
        resolve(reply)
      }
      const timer = this.#io.timers.after(TIMEOUT_MS, () => finish('timeout'))
      const stream = this.#io.network.connect(PORT, {
        onOpen: () => {
          isOpen = true
        },
        onData: (chunk) => {
          received += chunk.toString()
          if (received.endsWith('MN\r\n')) finish(received.replace(/\s*MN\r\n$/, ''))
        },
        onEnd: () => finish('reset'),
        onClose: () => finish(isOpen ? 'reset' : 'refused'),
      })
      stream.write([...requests, 'mn', ''].join('\r\n'))
    })
  }
}

function bareId(name: string): string {
  return Buffer.from(name).toString('hex').padEnd(32, '0')
}
