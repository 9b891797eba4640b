/** Gitea from conda-forge, with SQLite, and with its sessions and its cache in one server. */
import { writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { WebServer, type WebSite } from './web-site.ts'

export const GITEA = '/opt/raftcached-gitea/bin/gitea'

export async function startGitea(port: number): Promise<WebSite> {
  const server = await WebServer.prepare()
  const { directory } = server
  const settings = join(directory, 'app.ini')
  writeFileSync(
    settings,
    `RUN_USER = ${userInfo().username}
    I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
    [server]
    HTTP_ADDR = 127.0.0.1
    HTTP_PORT = ${server.port}
    ROOT_URL = http://${server.address}/
    DISABLE_SSH = true
    [database]
    DB_TYPE = sqlite3
    [security]
    INSTALL_LOCK = true
    [cron.update_checker]
    ENABLED = false
    [queue]
    TYPE = channel
    [session]
    PROVIDER = memcache
    PROVIDER_CONFIG = 127.0.0.1:${port}
    [cache]
    ADAPTER = memcache
    HOST = 127.0.0.1:${port}
    [cache.last_commit]
    COMMITS_COUNT = 1`,
  )
  await server.start(`HOME=${directory}`, GITEA, 'web', '-w', directory, '-c', settings)
  return {
    server,
    async logIn(browser, user) {
      const password = 'only for this test'
      const account = { user_name: user, email: `${user}@example.com`, password, retype: password }
      await browser.open('/user/sign_up', account)
      const page = await browser.open('/repo/create')
      const field = (name: string) =>
        new RegExp(`name="${name}" value="(.*?)"`).exec(page)?.[1] ?? ''
      // The page of a repository caches the last commit of each file.
      const repository = { repo_name: 'notes', auto_init: 'on', readme: 'Default' }
      await browser.open('/repo/create', {
        _csrf: field('_csrf'),
        uid: field('uid'),
        ...repository,
      })
    },
    userOf: async (browser) =>
      /Signed in as <strong>(\w+)/.exec(await browser.open('/'))?.[1] ?? '',
  }
}
