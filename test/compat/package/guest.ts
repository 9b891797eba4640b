/** An emulated machine, whose power can be cut. It needs QEMU, but no KVM. Scripts reach it through its second serial port. */
import { type ChildProcess, spawn } from 'node:child_process'
import { cpSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kill } from '../../support/processes.ts'
import { DebianMachine, execute, installDebian, type System } from './debian.ts'

const SYSTEM: System = {
  name: 'guest',
  suite: 'bookworm',
  packages: ['udev', 'kmod', 'linux-image-cloud-amd64'],
}
const UNUSED_UNITS = ['serial-getty@ttyS0', 'getty@tty1', 'getty-static', 'e2scrub_reap']

/** Each line of input is a script in base64. */
const AGENT = `#!/bin/bash
exec <>/dev/ttyS1 >&0 2>&1
stty raw -echo
echo @@READY
while read -r line; do
  base64 -d <<<"$line" >/run/script
  SYSTEMD_PAGER= DEBIAN_FRONTEND=noninteractive bash -e /run/script </dev/null 2>&1 | cat
  echo "@@STATUS \${PIPESTATUS[0]};"
done
`
const AGENT_UNIT = `[Unit]
After=multi-user.target
[Service]
ExecStart=/usr/local/sbin/agent
IgnoreSIGPIPE=no
[Install]
WantedBy=graphical.target
`

export class Guest extends DebianMachine {
  readonly #directory: string
  #qemu: ChildProcess | null = null
  #output = ''
  #onChange = () => {}

  constructor(directory: string) {
    super()
    this.#directory = directory
  }

  async build(files: readonly string[]): Promise<void> {
    const root = join(this.#directory, 'root')
    await installDebian(root, files, SYSTEM)
    writeFileSync(join(root, 'etc/fstab'), '/dev/vda / ext4 defaults 0 1\n')
    writeFileSync(join(root, 'usr/local/sbin/agent'), AGENT, { mode: 0o755 })
    writeFileSync(join(root, 'etc/systemd/system/agent.service'), AGENT_UNIT)
    await execute('chroot', [root, 'systemctl', 'enable', 'agent'])
    await execute('chroot', [root, 'systemctl', 'mask', ...UNUSED_UNITS])
    cpSync(join(root, 'boot'), join(this.#directory, 'boot'), { recursive: true })
    await execute('mke2fs', ['-q', '-t', 'ext4', '-d', root, join(this.#directory, 'disk'), '3G'])
    rmSync(root, { recursive: true })
  }

  async start(): Promise<void> {
    const boot = join(this.#directory, 'boot')
    const file = (prefix: string) =>
      join(boot, `${readdirSync(boot).find((name) => name.startsWith(prefix))}`)
    const qemu = spawn('qemu-system-x86_64', [
      ...'-accel tcg -cpu qemu64 -m 2048 -nic none -display none -monitor none'.split(' '),
      ...['-kernel', file('vmlinuz'), '-initrd', file('initrd')],
      ...[
        '-append',
        'root=/dev/vda rw quiet console=ttyS0 mitigations=off tsc=reliable clocksource=tsc',
      ],
      ...['-drive', `file=${join(this.#directory, 'disk')},format=raw,if=virtio`],
      ...['-serial', `file:${join(this.#directory, 'console')}`, '-serial', 'stdio'],
    ])
    this.#qemu = qemu
    for (const stream of [qemu.stdout, qemu.stderr]) {
      stream.on('data', (chunk) => {
        this.#output += chunk
        this.#onChange()
      })
    }
    qemu.on('close', () => this.#onChange())
    await this.#await(/@@READY/)
  }

  /** Runs a script as root. It ends at the first command that fails. */
  async try(script: string): Promise<{ status: number; output: string }> {
    this.#qemu?.stdin?.write(`${Buffer.from(script).toString('base64')}\n`)
    const [, output = '', status] = await this.#await(/^(.*?)@@STATUS (\d+);/s)
    return { status: Number(status), output: output.trim() }
  }

  /** Whatever the guest has not written to its disk is lost. */
  kill(): Promise<void> {
    return kill(this.#qemu)
  }

  /** Consumes the output up to the end of the match. */
  async #await(pattern: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const match = pattern.exec(this.#output)
      if (match) {
        this.#output = this.#output.slice(match.index + match[0].length)
        return match
      }
      if (this.#qemu?.exitCode !== null) throw new Error(`QEMU has exited: ${this.#output}`)
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
    }
  }
}
