/** A real Kubernetes of one node: kubelet, containerd, kube-proxy, CoreDNS and local volumes. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../../support/eventually.ts'
import { makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { canBootWith, execute } from '../package/debian.ts'
import { hasHelm, KUBERNETES_PATH } from './helm.ts'
import { buildImages } from './images.ts'

export const HERE = join(ROOT, 'test/compat/kubernetes')
const START_MS = 300_000

export function canRunKubernetes(): boolean {
  const env = { PATH: KUBERNETES_PATH }
  const hasKubelet = spawnSync('kubelet', ['--version'], { env }).status === 0
  return hasKubelet && hasHelm() && canBootWith('containerd')
}

export class KubernetesNode {
  /** The working directory of the commands. Like a clone, it has `examples`. */
  readonly directory = makeDirectory()
  #child: ChildProcess | undefined
  /** The first process of the namespaces, by the host's numbering. */
  #init = ''

  get #env() {
    const { directory } = this
    return { PATH: KUBERNETES_PATH, HOME: directory, KUBECONFIG: join(directory, 'kubeconfig') }
  }

  async start(): Promise<void> {
    const { directory } = this
    chmodSync(directory, 0o755)
    symlinkSync(join(ROOT, 'examples'), join(directory, 'examples'))
    mkdirSync(join(directory, 'images'))
    await buildImages(join(directory, 'images'))
    const child = spawn('bash', [join(HERE, 'isolate.sh'), 'bash', join(HERE, 'node.sh')], {
      cwd: directory,
      env: this.#env,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    this.#child = child
    const isOver = (): boolean => child.exitCode !== null || existsSync(join(directory, 'ready'))
    await eventually('Kubernetes starts', isOver, START_MS)
    if (child.exitCode !== null) throw new Error(`Kubernetes has ended with ${child.exitCode}`)
    this.#init = await childOf(await childOf(`${child.pid}`))
  }

  /** Runs a script on the node. It ends at the first command that fails. @returns its output. */
  async run(script: string): Promise<string> {
    const enter = ['--target', this.#init, '--net', '--mount', '--pid', '--wd']
    const shell = ['bash', '-e', '-o', 'pipefail', '-c', `exec 2>&1 </dev/null\n${script}`]
    const { stdout } = await execute('nsenter', [...enter, ...shell], { env: this.#env }).catch(
      (error) => {
        throw new Error(`status ${error.code} of ${script}\n${error.stdout}`)
      },
    )
    return stdout.trim()
  }

  /** Makes a new namespace the current namespace, and deletes the previous one. */
  async useNamespace(name: string, podSecurity = 'restricted'): Promise<void> {
    await this.run(`
      kubectl delete namespace --selector test --wait=false
      kubectl create namespace ${name}
      kubectl label namespace ${name} test=yes pod-security.kubernetes.io/enforce=${podSecurity}
      kubectl config set-context --current --namespace ${name}
      kubectl wait serviceaccount/default --for=create`)
  }

  async stop(): Promise<void> {
    const child = this.#child
    if (child?.exitCode === null && child.kill()) await once(child, 'exit')
    await execute('rm', ['--recursive', '--force', '--one-file-system', this.directory])
  }
}

async function childOf(pid: string): Promise<string> {
  return (await execute('pgrep', ['--oldest', '--parent', pid])).stdout.trim()
}
