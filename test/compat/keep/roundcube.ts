/** Debian's Roundcube under `php -S`, with SQLite and an IMAP server whose mailboxes are empty. */
import { once } from 'node:events'
import { symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { onTestFinished } from 'vitest'
import { WebServer, type WebSite } from './web-site.ts'

/** Each has the name of its PHP extension. */
export const DRIVERS = ['memcache', 'memcached'] as const
export type Driver = (typeof DRIVERS)[number]

/** The untagged replies. Every command succeeds. */
const IMAP_REPLIES: Readonly<Record<string, string>> = {
  CAPABILITY: '* CAPABILITY IMAP4rev1\r\n',
  LIST: '* LIST () "/" INBOX\r\n',
  LSUB: '* LSUB () "/" INBOX\r\n',
  SELECT: '* 0 EXISTS\r\n',
}

async function startImap(): Promise<number> {
  const listener = createServer((socket) => {
    socket.write('* OK ready\r\n')
    createInterface({ input: socket })
      .on('error', () => {})
      .on('line', (line) => {
        const [tag, command = ''] = line.split(' ')
        socket.write(`${IMAP_REPLIES[command] ?? ''}${tag} OK done\r\n`)
      })
  })
  onTestFinished(() => void listener.close())
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  return (listener.address() as AddressInfo).port
}

/** @param settings More lines for config.inc.php. */
export async function startRoundcube(
  driver: Driver,
  port: number,
  settings = '',
): Promise<WebSite> {
  const server = await WebServer.prepare()
  const { directory, address } = server
  symlinkSync('/etc/roundcube/defaults.inc.php', join(directory, 'defaults.inc.php'))
  writeFileSync(
    join(directory, 'config.inc.php'),
    `<?php
    $config['db_dsnw'] = 'sqlite:///${directory}/roundcube.db';
    $config['log_dir'] = $config['temp_dir'] = '${directory}';
    $config['imap_host'] = '127.0.0.1:${await startImap()}';
    $config['session_storage'] = $config['imap_cache'] = '${driver}';
    $config['memcache_hosts'] = ['127.0.0.1:${port}'];
    ${settings}`,
  )
  const php = ['php', '-S', address, '-t', '/var/lib/roundcube/public_html']
  await server.start(`ROUNDCUBE_CONFIG_DIR=${directory}`, ...php)
  return {
    server,
    async logIn(browser, user) {
      const [, token = ''] = /name="_token" value="(\w+)"/.exec(await browser.open('/')) ?? []
      const form = { _token: token, _action: 'login', _user: user, _pass: 'password' }
      await browser.open('/?_task=login', form)
    },
    userOf: async (browser) =>
      /class="[^"]*username">(\w+)/.exec(await browser.open('/?_task=mail'))?.[1] ?? '',
  }
}
