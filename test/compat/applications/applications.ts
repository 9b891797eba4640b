/** How a user logs in to each application of configure.sh, and sees that it has worked. */
import type { Browser } from './browser.ts'

export const PASSWORD = 'only-for-this-test'

const WIKI = 'http://wiki.example.com/mediawiki'
const SERVICE = 'http://sp.example.com/simplesamlphp/module.php/core/authenticate.php?as=default-sp'
const PROVIDER = 'http://idp.example.com/simplesamlphp'
const PORTAL = 'http://auth.example.com/'

export interface Application {
  /** As in client-settings.ts. */
  readonly name: string
  readonly settingsFile: string
  readonly hasPersistentConnection: boolean
  /** A timeout of its memcached client that no setting changes. */
  readonly fixedTimeoutMs?: number
  /** For how long its client may avoid a server that has refused a connection. */
  readonly avoidanceMs?: number
  logIn(browser: Browser): Promise<void>
  /** Opens a page. */
  isLoggedIn(browser: Browser): Promise<boolean>
}

export const MEDIAWIKI: Application = {
  name: 'MediaWiki',
  settingsFile: '/etc/mediawiki/LocalSettings.php',
  hasPersistentConnection: false,
  logIn: (browser) => logInToWiki(browser, 'Alice'),
  async isLoggedIn(browser) {
    const { body } = await browser.open(`${WIKI}/index.php?title=Main_Page`)
    return body.includes('"wgUserName":"')
  },
}

export const SIMPLESAMLPHP: Application = {
  name: 'SimpleSAMLphp',
  settingsFile: '/etc/simplesamlphp/config.php',
  hasPersistentConnection: false,
  async logIn(browser) {
    const form = await browser.open(SERVICE)
    const assertion = await browser.submit(form, { username: 'alice', password: PASSWORD })
    await browser.submit(assertion)
  },
  async isLoggedIn(browser) {
    const { url, body } = await browser.open(SERVICE)
    return url.href === SERVICE && body.includes('alice')
  },
}

const LEMONLDAP: Application = {
  name: 'LemonLDAP::NG',
  settingsFile: '/etc/lemonldap-ng/lemonldap-ng.ini',
  hasPersistentConnection: true,
  // Apache::Session::Memcached does not pass `select_timeout` to Cache::Memcached.
  fixedTimeoutMs: 1000,
  avoidanceMs: 30_000,
  async logIn(browser) {
    await browser.submit(await browser.open(PORTAL), { user: 'dwho', password: 'dwho' })
  },
  async isLoggedIn(browser) {
    const { body } = await browser.open(PORTAL)
    return body.includes('Connected as</span> dwho')
  },
}

export const APPLICATIONS = [MEDIAWIKI, SIMPLESAMLPHP, LEMONLDAP]

export async function logInToWiki(browser: Browser, name: string): Promise<void> {
  const form = await browser.open(`${WIKI}/index.php?title=Special:UserLogin`)
  await browser.submit(form, { wpName: name, wpPassword: PASSWORD })
}

/** The identity provider sends the browser to each service with a logout request. */
export async function logOutEverywhere(browser: Browser): Promise<void> {
  const end = `${PROVIDER}/logout.php`
  const { url } = await browser.open(
    `${PROVIDER}/saml2/idp/SingleLogoutService.php?ReturnTo=${end}`,
  )
  if (url.href !== end) throw new Error(`the single logout has ended at ${url}`)
}
