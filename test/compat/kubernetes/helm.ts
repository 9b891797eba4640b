/** Runs Helm on our chart, without a cluster. */
import { spawnSync } from 'node:child_process'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { ROOT } from '../../support/root.ts'
import { execute } from '../package/debian.ts'

export const CHART = join(ROOT, 'examples/deploy/chart')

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
  backups: {
    enabled: true,
    every: '6h',
    keep: 8,
    size: '50Gi',
    className: 'slow',
    withCache: true,
    resources: { limits: { memory: '1Gi' } },
  },
  global: { imageRegistry: 'mirror.example', imagePullSecrets: ['mirror'] },
  extraEnvVars: [{ name: 'UV_THREADPOOL_SIZE', value: 8 }],
  affinity: {
    nodeAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: 'ssd', operator: 'Exists' }] }],
      },
    },
    podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'rack' }] },
  },
  topologySpreadConstraints: [
    { topologyKey: 'room', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' },
  ],
  resources: { limits: { cpu: 2 } },
  podLabels: { team: 12345678 },
  podAnnotations: { audited: true },
  commonLabels: { owner: 'shop' },
  commonAnnotations: { contact: 'ops' },
  hooks: { podLabels: { job: 'yes' }, resources: { requests: { cpu: '10m' } } },
}

export function hasHelm(): boolean {
  return spawnSync('helm', ['version'], { env: { PATH: KUBERNETES_PATH } }).status === 0
}

export async function helm(
  command: readonly string[],
  values: object,
  chart = CHART,
): Promise<string> {
  const running = execute('helm', [...command, chart, '--values=-'], {
    env: { ...process.env, PATH: KUBERNETES_PATH },
  })
  running.child.stdin?.end(JSON.stringify(values))
  return (await running).stdout
}

/** @returns the objects of the release `sessions`, with its hooks. */
export async function renderChart(values: object, flags: readonly string[] = [], chart = CHART) {
  const text = await helm(['template', '--namespace=shop', 'sessions', ...flags], values, chart)
  return parseAllDocuments(text).map((document) => document.toJS())
}

/** Makes the directory an application's chart, which has this chart as a dependency with these values. */
export function writeParent(directory: string, chart: string, values: object): void {
  const dependency = join(directory, 'charts/raftcached')
  rmSync(dependency, { recursive: true, force: true })
  cpSync(chart, dependency, { recursive: true })
  const dependencies = [{ name: 'raftcached', version: '*' }]
  const parent = { apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }
  writeFileSync(join(directory, 'Chart.yaml'), JSON.stringify(parent))
  writeFileSync(join(directory, 'values.yaml'), JSON.stringify({ raftcached: values }))
}
