/** A container on a bridge, with memcached, the .deb and a PHP site (site.php). */
import { writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { BridgedMachine } from './bridged-machine.ts'
import { buildPackages } from './build.ts'
import { Container } from './container.ts'
import { execute } from './debian.ts'

/** The test is in another network namespace, but can reach a file. */
const SITE_SOCKET = '/srv/site'
const PAGE_MS = 30_000

const FILES = {
  // As in docs/guides/connect-a-client.md.
  'etc/php/8.2/cli/conf.d/99-sessions.ini': `session.save_handler = memcached
session.save_path = "127.0.0.1:11211"
session.gc_maxlifetime = 86400
memcached.sess_connect_timeout = 6000
memcached.sess_persistent = Off`,
  'etc/systemd/system/site.service': `[Unit]
Requires=memcached.service
After=memcached.service
[Service]
Environment=PHP_CLI_SERVER_WORKERS=4
ExecStart=php -q -S 127.0.0.1:80 /root/site.php
ExecStartPost=bash -c 'until : </dev/tcp/127.0.0.1/80; do sleep 0.1; done 2>/dev/null'
[Install]
WantedBy=multi-user.target`,
  'etc/systemd/system/front.socket': `[Socket]
ListenStream=${SITE_SOCKET}
[Install]
WantedBy=sockets.target`,
  'etc/systemd/system/front.service': `[Service]
ExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:80`,
}

export async function buildImage(directory: string): Promise<Container> {
  const image = new Container(directory)
  const { deb } = await buildPackages(join(directory, 'packages'), 'none')
  const files = [deb, join(import.meta.dirname, 'site.php')]
  await image.build(files, ['php-cli', 'php-memcached', 'iproute2'])
  for (const [path, lines] of Object.entries(FILES))
    writeFileSync(join(image.root, path), `${lines}\n`)
  await execute('chroot', [image.root, 'systemctl', 'enable', 'site', 'front.socket'])
  return image
}

export class WebMachine extends BridgedMachine {
  /** @returns the name of the user who is logged in, or ''. */
  async page(session: string, query: string): Promise<string> {
    const request = {
      socketPath: join(this.root, SITE_SOCKET),
      path: `/?${query}`,
      headers: { cookie: `PHPSESSID=${session}` },
      signal: AbortSignal.timeout(PAGE_MS),
      agent: false,
    }
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      get(request, resolve).on('error', reject),
    )
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(body)
    return body
  }
}
