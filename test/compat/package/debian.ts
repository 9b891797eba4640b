/** A Debian system with systemd and memcached, but without Node.js. It needs root and mmdebstrap. */
import { execFile, spawnSync } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'

const PACKAGES = ['systemd', 'systemd-sysv', 'dbus', 'memcached', 'libstdc++6', 'libatomic1']

/** Debian 12 and 13. */
export type Suite = 'bookworm' | 'trixie'

export const execute = promisify(execFile)

export function canBootWith(program: string): boolean {
  const has = (name: string) => spawnSync(name, ['--version']).status === 0
  return process.getuid?.() === 0 && has('mmdebstrap') && has(program)
}

/** @param files They appear in /root, beside Debian's package of memcached. */
export async function installDebian(
  root: string,
  files: readonly string[],
  packages: readonly string[] = [],
  suite: Suite = 'bookworm',
): Promise<void> {
  const download = 'chroot "$1" sh -c "cd /root && apt-get download memcached"'
  const flags = [
    '--variant=apt',
    '--mode=root',
    `--include=${[...PACKAGES, ...packages]}`,
    `--customize-hook=${download}`,
  ]
  await execute('mmdebstrap', [...flags, suite, root], { maxBuffer: 2 ** 24 })
  for (const file of files) cpSync(file, join(root, 'root', basename(file)))
  writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n::1 localhost\n')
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
