/**
 * One real site for each framework, by default with the settings of "Connect a client".
 * The programs beside this file answer each line `URL COOKIE` with a `Page` in JSON. `-` stands for
 * no cookie and for no user. Django, Rails and PHP have these pages:
 *
 *     URL                  Action                                            Body
 *     user                 reads the session                                 the user
 *     login/NAME           starts a session, and gives it a new ID           the user
 *     logout               ends the session                                  -
 *     home/NAME/FRAGMENT   stores any NAME in the session; caches FRAGMENT   the user
 *     visits               counts in the session; also in Flask              the count
 *     render/GROUP         reads 20 fragments, and fills the misses          the number of misses
 *     delete/GROUP         deletes ten of these fragments, one by one        the number deleted
 *
 * Only some sites have these:
 *
 *     large/NUMBER         Django, Rails: caches a random page of 40 kB      the same while cached
 *     clear                Django, Rails: caches pages, clears the cache     the number left
 *     session/ACTION/NAME  Django, PHP: login, read, check, change, logout   the user it found
 *                          under the cookie's own ID
 *     hits                 Django: counts with `incr`                        the count
 *     echo/TEXT            Flask: caches, reads and deletes TEXT             TEXT
 */

import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { blocksOf } from '../docs/pages.ts'
import { kill, PYTHON } from '../processes.ts'
import { ROOT } from '../root.ts'
import { APPLICATIONS } from './applications.ts'

/** The frameworks that the tests of outages and the benchmarks compare. */
export const FRAMEWORKS = ['Django', 'Rails', 'PHP'] as const
export type Framework = (typeof FRAMEWORKS)[number]

/** What a takeover chooses. It adds a volatile cache unless other keys look like sessions. */
export const TAKEOVER_SETTINGS = [
  '--keep',
  ...FRAMEWORKS.map((framework) => APPLICATIONS[framework].prefix),
  `--except=${APPLICATIONS.PHP.prefix}lock.`,
  '--cache-mode',
  '--when-full=evict',
]

/** The input is a socket, which PHP would give up after a minute without a page. */
const PHP = ['php', '-d', 'default_socket_timeout=-1']

/** `block` is the position of the settings among the guide's blocks of that language. */
const PROGRAMS = {
  Django: { interpreter: [PYTHON, '-I'], file: 'django-site.py', language: 'python', block: 0 },
  Flask: { interpreter: [PYTHON, '-I'], file: 'flask-site.py', language: 'python', block: 1 },
  Rails: { interpreter: ['ruby'], file: 'rails-site.rb', language: 'ruby', block: 0 },
  PHP: { interpreter: PHP, file: 'php-site.php', language: 'ini', block: 0 },
} as const

export interface SiteOptions {
  /** The contents of a fragment, and what a login stores in the session. */
  readonly data?: string
  /** Changes or replaces the guide's settings. */
  readonly settings?: (guide: string) => string
  /** A command that runs the site, such as `nsenter`. */
  readonly wrapper?: readonly string[]
}

export interface Page {
  /** False for an error page, and for a PHP page whose session did not start. */
  readonly isServed: boolean
  readonly body: string
  /** Includes the errors that the framework has only logged. */
  readonly errors: string
  /** The browser's cookie after the page. */
  readonly cookie: string
  /** The duration, by the site's clock. */
  readonly ms: number
}

function guideSettings(language: string, block: number, address: string): string {
  const [host = '', port = ''] = address.split(':')
  const settings = blocksOf(language, 'docs/guides/connect-a-client.md')[block] ?? ''
  return settings.replaceAll('127.0.0.1', host).replaceAll('11211', port)
}

/** One process, which serves one page at a time. */
export class Site {
  readonly framework: keyof typeof PROGRAMS
  readonly #child: ChildProcessByStdio<Writable, Readable, null>
  readonly #lines: AsyncIterator<string>
  isStopped = false

  constructor(framework: keyof typeof PROGRAMS, address: string, options: SiteOptions = {}) {
    const { data = 'cart', settings = (guide: string) => guide, wrapper = [] } = options
    const { interpreter, file, language, block } = PROGRAMS[framework]
    const path = join(ROOT, 'test/support/sites', file)
    const [program = '', ...args] = [...wrapper, ...interpreter, path]
    const env = {
      ...process.env,
      SETTINGS: settings(guideSettings(language, block, address)),
      CACHE_SETTINGS: guideSettings('php', 0, address),
      DATA: data,
    }
    this.framework = framework
    this.#child = spawn(program, args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
    // `tryOpen` reports a site that has exited.
    this.#child.stdin.on('error', () => {})
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
  }

  /** @throws if the page has any error. */
  async open(url: string, cookie?: string): Promise<Page> {
    const page = await this.tryOpen(url, cookie)
    if (page.isServed && !page.errors) return page
    throw new Error(`the page ${url} of ${this.framework} has failed: ${page.errors}`)
  }

  /** Like `open`, but also resolves with a page that has failed. */
  async tryOpen(url: string, cookie = '-'): Promise<Page> {
    this.#child.stdin.write(`${url} ${cookie}\n`)
    const { value: line, done } = await this.#lines.next()
    if (done) throw new Error(`the ${this.framework} site has exited`)
    return JSON.parse(line)
  }

  stop(): Promise<void> {
    this.isStopped = true
    return kill(this.#child)
  }
}
