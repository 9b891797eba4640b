/** The sites of sites/ that serve HTTP. `/login?USER` also fills the cache, and `/user` names the user. */
import { join } from 'node:path'
import { PYTHON } from '../../support/processes.ts'
import type { Driver } from './roundcube.ts'
import { WebServer, type WebSite } from './web-site.ts'

const SITES = join(import.meta.dirname, 'sites')

async function startSite(argvOf: (server: WebServer) => string[]): Promise<WebSite> {
  const server = await WebServer.prepare()
  await server.start(...argvOf(server))
  return {
    server,
    logIn: (browser, user) => browser.open(`/login?${user}`),
    userOf: (browser) => browser.open('/user'),
  }
}

export function startScript(file: string, port: number): Promise<WebSite> {
  const interpreter = file.endsWith('.py') ? [PYTHON, '-I'] : ['perl']
  const script = [...interpreter, join(SITES, file)]
  return startSite((server) => [...script, `${server.port}`, `${port}`, server.directory])
}

/** Horde prefers the extension memcached, so PHP loads only the given one. */
export function startHorde(extension: Driver, port: number): Promise<WebSite> {
  const extensions = extension === 'memcached' ? ['igbinary', 'msgpack', extension] : [extension]
  const php = ['PHP_INI_SCAN_DIR=', 'php', ...extensions.map((name) => `-dextension=${name}`)]
  const router = join(SITES, 'horde.php')
  return startSite(({ address }) => [`MEMCACHED_PORT=${port}`, ...php, '-S', address, router])
}
