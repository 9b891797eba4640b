/** A machine that runs at native speed, under systemd-nspawn. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ROOT } from '../../support/root.ts'
import { copySystem, DebianMachine, execute, installDebian, type System } from './debian.ts'

export class Container extends DebianMachine {
  readonly root: string
  readonly #network: string
  /** The container's first process, by the host's numbering; 0 while there is none. */
  #init = 0
  readonly #installed = new Map<string, Promise<Container>>()
  #ended: Promise<unknown> = Promise.resolve()

  /** @param network The path of a network namespace. Without one, the machine has only loopback. */
  constructor(directory: string, network = '') {
    super()
    this.#network = network
    this.root = join(directory, 'root')
  }

  async build(files: readonly string[], system?: System): Promise<void> {
    await installDebian(this.root, files, system)
    await execute('chroot', [this.root, 'systemctl', 'mask', 'console-getty'])
  }

  /**
   * Each installation writes over 100 MB, which delays the syncs of the tests beside it.
   * @param deb A file in /root, or a pattern.
   * @returns a copy of this image in which the package is installed. It is made only once.
   */
  withPackage(deb: string): Promise<Container> {
    const install = async (): Promise<Container> => {
      const copy = new Container(mkdtempSync(`${this.root}-`))
      await copy.copyFrom(this)
      await execute('chroot', [copy.root, 'sh', '-c', `dpkg -i /root/${deb}`])
      return copy
    }
    const installed = this.#installed.get(deb) ?? install()
    this.#installed.set(deb, installed)
    return installed
  }

  /** The original must not be running. */
  copyFrom(original: Container): Promise<void> {
    return copySystem(original.root, this.root)
  }

  async start(): Promise<void> {
    const script = join(ROOT, 'test/compat/package/boot-container.sh')
    const child = spawn('unshare', ['--mount', '--net', 'bash', script, this.root, this.#network], {
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    const errors = child.stderr.toArray()
    this.#ended = once(child, 'exit')
    for (let state = ''; !/^(running|degraded)$/.test(state); await sleep(200)) {
      if (child.exitCode !== null) throw new Error(`the container has ended: ${await errors}`)
      const nspawn = await childNamed(child.pid ?? 0, 'systemd-nspawn')
      this.#init = nspawn && (await childNamed(nspawn, 'systemd'))
      if (this.#init) state = (await this.try('systemctl is-system-running')).output
    }
  }

  async try(script: string): Promise<{ status: number; output: string }> {
    const output = join(this.root, 'root/output')
    writeFileSync(join(this.root, 'root/script'), `exec >/root/output 2>&1\n${script}`)
    writeFileSync(output, '')
    const enter = `--target ${this.#init} --mount --uts --ipc --net --pid --cgroup --root --wd`
    const run =
      'systemd-run --quiet --wait --collect -p IgnoreSIGPIPE=no -E DEBIAN_FRONTEND=noninteractive bash -e /root/script'
    const status = await execute('nsenter', `${enter} ${run}`.split(' '), {
      env: { PATH: '/usr/sbin:/usr/bin' },
    }).then(
      () => 0,
      ({ code }) => code,
    )
    return { status, output: readFileSync(output, 'utf8').trim() }
  }

  async powerOff(): Promise<void> {
    await this.try('systemctl poweroff')
    await this.#ended
    this.#init = 0
  }

  async reboot(): Promise<void> {
    await this.powerOff()
    await this.start()
  }

  async kill(): Promise<void> {
    if (this.#init) process.kill(this.#init, 'SIGKILL')
    this.#init = 0
    await this.#ended
  }
}

function childNamed(parent: number, name: string): Promise<number> {
  return execute('pgrep', ['--exact', '--parent', `${parent}`, name]).then(
    ({ stdout }) => Number(stdout),
    () => 0,
  )
}
