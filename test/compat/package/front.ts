/** The way to a container's port 80. The test is in another network namespace, but can reach a file. */
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, type RequestOptions, request } from 'node:http'
import { join } from 'node:path'
import type { Container } from './container.ts'
import { execute } from './debian.ts'

const SOCKET = '/srv/site'
const PAGE_MS = 30_000

const UNITS = {
  'front.socket': `[Socket]
ListenStream=${SOCKET}
[Install]
WantedBy=sockets.target`,
  'front.service': `[Service]
ExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:80`,
}

export async function installFront({ root }: Container): Promise<void> {
  for (const [name, lines] of Object.entries(UNITS))
    writeFileSync(join(root, 'etc/systemd/system', name), `${lines}\n`)
  await execute('chroot', [root, 'systemctl', 'enable', 'front.socket'])
}

export function requestPage(
  { root }: Container,
  options: RequestOptions,
  body?: string,
): Promise<IncomingMessage> {
  const route = {
    socketPath: join(root, SOCKET),
    signal: AbortSignal.timeout(PAGE_MS),
    agent: false,
  }
  return new Promise((resolve, reject) =>
    request({ ...route, ...options }, resolve)
      .on('error', reject)
      .end(body),
  )
}
