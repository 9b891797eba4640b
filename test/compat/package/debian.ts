/** A Debian system with systemd and memcached, but without Node.js. It needs root and mmdebstrap. */
import { execFile, spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { buildOrReuse } from '../../support/artifacts.ts'

/** With the package's dependencies, and with nftables, which it recommends. */
const PACKAGES = [
  'systemd',
  'systemd-sysv',
  'dbus',
  'memcached',
  'libstdc++6',
  'libatomic1',
  'nftables',
]

export interface System {
  /** Systems of one name are built only once. */
  readonly name: string
  readonly suite: 'bookworm' | 'trixie'
  readonly packages?: readonly string[]
  /** Completes the system, in a chroot. */
  readonly script?: string
}

export const DEBIAN_12: System = { name: 'debian-12', suite: 'bookworm' }
export const DEBIAN_13: System = { name: 'debian-13', suite: 'trixie' }
/** Restarts as systemd 255 of Ubuntu 24.04 does. */
export const DEBIAN_12_BACKPORTS: System = {
  name: 'debian-12-backports',
  suite: 'bookworm',
  script: `sed -n '1s/ bookworm / bookworm-backports /p' /etc/apt/sources.list >/etc/apt/sources.list.d/backports.list
    apt-get -qq update; apt-get -qq install -t bookworm-backports systemd systemd-sysv; apt-get clean
    systemctl --version | grep -q '^systemd 254 '`,
}
/** The systems on which restarts overlap, by the version of systemd. */
export const OVERLAPPING = [
  ['254', DEBIAN_12_BACKPORTS],
  ['257', DEBIAN_13],
] as const

export const execute = promisify(execFile)

export function canBootWith(program: string): boolean {
  const has = (name: string) => spawnSync(name, ['--version']).status === 0
  return process.getuid?.() === 0 && has('mmdebstrap') && has(program)
}

/** @param files They appear in /root, beside Debian's package of memcached. */
export async function installDebian(
  root: string,
  files: readonly string[],
  system: System = DEBIAN_12,
): Promise<void> {
  await copySystem(await bootstrap(system), root)
  for (const file of files) await copy(file, join(root, 'root'))
}

/** @returns the root of a system that must never be changed or booted. */
export async function bootstrap(system: System): Promise<string> {
  const { name, suite, packages = [], script = '' } = system
  const flags = [
    '--variant=apt',
    '--mode=root',
    `--include=${[...PACKAGES, ...packages]}`,
    '--customize-hook=chroot "$1" sh -c "cd /root && apt-get download memcached"',
  ]
  const directory = await buildOrReuse(name, async (partial) => {
    const root = join(partial, 'root')
    await execute('mmdebstrap', [...flags, suite, root], { maxBuffer: 2 ** 24 })
    await execute('chroot', [root, 'sh', '-ec', script])
    writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n::1 localhost\n')
  })
  return join(directory, 'root')
}

export async function copySystem(from: string, to: string): Promise<void> {
  mkdirSync(join(to, 'root'), { recursive: true, mode: 0o755 })
  chmodSync(join(to, 'root'), 0o700)
  for (const name of readdirSync(from)) if (name !== 'root') await copy(join(from, name), to)
  for (const name of readdirSync(join(from, 'root')))
    await copy(join(from, 'root', name), join(to, 'root'))
}

/** Packages and /usr are most of a system, and nothing changes their files in place, so hard links are enough. */
function copy(path: string, directory: string): Promise<unknown> {
  const link = /(\/usr|\.deb|\.tar\.gz)$/.test(path) ? ['--link'] : []
  return execute('cp', ['--archive', ...link, path, directory])
}

export abstract class DebianMachine {
  abstract build(files: readonly string[]): Promise<void>
  abstract start(): Promise<void>
  /** Ends all processes at once. */
  abstract kill(): Promise<void>
  /** Runs a script as root. It ends at the first command that fails. */
  abstract try(script: string): Promise<{ status: number; output: string }>

  async run(script: string): Promise<string> {
    const { status, output } = await this.try(script)
    if (status !== 0) throw new Error(`status ${status} of ${script}\n${output}`)
    return output
  }
}
