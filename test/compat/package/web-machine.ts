/** A container on a bridge, with memcached, the .deb and a PHP site (site.php). */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { BridgedMachine } from './bridged-machine.ts'
import { buildPackages } from './build.ts'
import { Container } from './container.ts'
import { execute, type System } from './debian.ts'
import { installFront, requestPage } from './front.ts'

const SYSTEM: System = {
  name: 'php',
  suite: 'bookworm',
  packages: ['php-cli', 'php-memcached', 'iproute2'],
}

const FILES = {
  // As in docs/guides/connect-a-client.md.
  'etc/php/8.2/cli/conf.d/99-sessions.ini': `session.save_handler = memcached
session.save_path = "127.0.0.1:11211"
session.gc_maxlifetime = 86400`,
  'etc/systemd/system/site.service': `[Unit]
Requires=memcached.service
After=memcached.service
[Service]
Environment=PHP_CLI_SERVER_WORKERS=4
ExecStart=php -q -S 127.0.0.1:80 /root/site.php
ExecStartPost=bash -c 'until : </dev/tcp/127.0.0.1/80; do sleep 0.1; done 2>/dev/null'
[Install]
WantedBy=multi-user.target`,
}

export async function buildImage(directory: string): Promise<Container> {
  const image = new Container(directory)
  const { deb } = await buildPackages()
  const files = [deb, join(import.meta.dirname, 'site.php')]
  await image.build(files, SYSTEM)
  for (const [path, lines] of Object.entries(FILES))
    writeFileSync(join(image.root, path), `${lines}\n`)
  await execute('chroot', [image.root, 'systemctl', 'enable', 'site'])
  await installFront(image)
  return image
}

export class WebMachine extends BridgedMachine {
  /** @returns the name of the user who is logged in, or ''. */
  async page(session: string, query: string): Promise<string> {
    const headers = { cookie: `PHPSESSID=${session}` }
    const response = await requestPage(this, { path: `/?${query}`, headers })
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(body)
    return body
  }
}
