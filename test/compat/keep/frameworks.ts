/**
 * Real Django, Rails and PHP sites, with the settings of "Connect a memcached client". The programs
 * beside this file serve one page for each line. In each field, `-` stands for none:
 *
 *     test:    COOKIE NAME FRAGMENT      a NAME logs in, and `logout` logs out; FRAGMENT is cached
 *     program: ok COOKIE NAME [ERRORS]   the session's user, and errors that were only logged
 *     program: failed COOKIE NAME ERRORS
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { kill } from '../../support/processes.ts'
import { PYTHON } from '../clients/libraries.ts'
import { blocksOf } from '../examples/pages.ts'
import { APPLICATIONS } from './applications.ts'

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

const PROGRAMS = {
  Django: { interpreter: [PYTHON, '-I'], file: 'site.py', language: 'python' },
  Rails: { interpreter: ['ruby'], file: 'site.rb', language: 'ruby' },
  // The input is a socket, which PHP would give up after a minute without a page.
  PHP: {
    interpreter: ['php', '-d', 'default_socket_timeout=-1'],
    file: 'site.php',
    language: 'ini',
  },
} as const

export interface Page {
  /** False for an error page, and for a PHP page whose session did not start. */
  readonly isServed: boolean
  /** The browser's cookie after the page. */
  readonly cookie: string
  readonly name: string
  readonly errors: string
}

function guideSettings(language: string, address: string): string {
  const [host = '', port = ''] = address.split(':')
  const [settings = ''] = blocksOf(language, 'docs/guides/connect-a-client.md')
  return settings.replaceAll('127.0.0.1', host).replaceAll('11211', port)
}

/** One process of a site, which answers each line of its input with one line. */
export class SiteProcess {
  readonly framework: Framework
  readonly #child: ChildProcessByStdio<Writable, Readable, null>
  readonly #lines: AsyncIterator<string>

  /**
   * @param directory Holds site.py, site.rb and site.php.
   * @param data What a login stores in the session.
   * @param wrapper A command that runs the site, such as `nsenter`.
   */
  constructor(
    directory: string,
    framework: Framework,
    address: string,
    data: string,
    wrapper: readonly string[] = [],
  ) {
    const { interpreter, file, language } = PROGRAMS[framework]
    const [program = '', ...args] = [...wrapper, ...interpreter, join(directory, file)]
    const env = {
      ...process.env,
      SETTINGS: guideSettings(language, address),
      CACHE_SETTINGS: guideSettings('php', address),
      DATA: data,
    }
    this.framework = framework
    this.#child = spawn(program, args, { env, stdio: ['pipe', 'pipe', 'inherit'] })
    // `ask` reports a site that has exited.
    this.#child.stdin.on('error', () => {})
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
  }

  async ask(request: string): Promise<string> {
    this.#child.stdin.write(`${request}\n`)
    const { value: line, done } = await this.#lines.next()
    if (done) throw new Error(`the ${this.framework} site has exited`)
    return line
  }

  stop(): Promise<void> {
    return kill(this.#child)
  }
}

/** Runs one of the programs beside this file, which serves one page at a time. */
export class SiteWorker extends SiteProcess {
  constructor(framework: Framework, address: string, data: string, wrapper?: readonly string[]) {
    super(import.meta.dirname, framework, address, data, wrapper)
  }

  async page(sentCookie: string, sentName: string, fragment = 'menu'): Promise<Page> {
    const line = await this.ask(`${sentCookie} ${sentName} ${fragment}`)
    const [status, cookie = '-', name = '-', ...errors] = line.split(' ')
    return { isServed: status === 'ok', cookie, name, errors: errors.join(' ') }
  }
}
