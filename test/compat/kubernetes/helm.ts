/** Runs Helm on our chart, without a cluster. */
import { spawnSync } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { ROOT } from '../../support/root.ts'
import { execute } from '../package/debian.ts'

const CHART = join(ROOT, 'examples/deploy/chart')

/** Includes the programs that test/install-peers.sh takes from conda-forge. */
export const KUBERNETES_PATH = [
  '/opt/raftcached-helm/bin',
  '/opt/raftcached-kubernetes/bin',
  process.env.PATH,
].join(delimiter)

export const REQUIRED_VALUES = { image: 'registry.example/raftcached:1', keep: ['session:'] }

export const EVERY_VALUE = {
  ...REQUIRED_VALUES,
  imagePullSecrets: [{ name: 'registry' }],
  replicas: 5,
  memory: 2048,
  keepId: ['{hex:64}'],
  except: ['session:lock:'],
  exceptSuffix: [':lock'],
  extraArgs: ['-c', '4096'],
  storage: { size: '20Gi', className: 'fast' },
  login: { enabled: true, user: 'shop', password: 'a: "secret"' },
  scheduling: {
    cpu: 1,
    nodeSelector: { pool: 'data' },
    tolerations: [{ key: 'data', operator: 'Exists' }],
    priorityClassName: 'high',
  },
  metrics: { podMonitor: true, labels: { release: 'prometheus' } },
  backups: { enabled: true, every: '6h', keep: 8, size: '50Gi', className: 'slow' },
}

export function hasHelm(): boolean {
  return spawnSync('helm', ['version'], { env: { PATH: KUBERNETES_PATH } }).status === 0
}

export async function helm(command: readonly string[], values: object): Promise<string> {
  const running = execute('helm', [...command, CHART, '--values=-'], {
    env: { ...process.env, PATH: KUBERNETES_PATH },
  })
  running.child.stdin?.end(JSON.stringify(values))
  return (await running).stdout
}

/** @returns the objects of the release `sessions`, with its hooks. */
export async function renderChart(values: object) {
  const text = await helm(['template', '--namespace=shop', 'sessions'], values)
  return parseAllDocuments(text).map((document) => document.toJS())
}
