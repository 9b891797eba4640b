/**
 * The files of examples/deploy, read by the programs that they are for, or checked against the types
 * that those publish. Where a program is not installed its tests are skipped.
 *
 * No test displays the dashboard in Grafana, or runs the Compose clusters under Docker.
 */
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, describe, expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { TestCluster } from '../../support/cluster.ts'
import { freePorts } from '../../support/ports.ts'
import { commandPath, makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'
import { runCli } from '../../support/run-cli.ts'
import { EVERY_VALUE, hasHelm, renderChart } from '../kubernetes/helm.ts'

const DEPLOY = join(ROOT, 'examples', 'deploy')
const SYSTEMD = join(DEPLOY, 'systemd')
const has = (program: string) => spawnSync(program, ['--version']).error === undefined

const read = (...path: string[]) => readFileSync(join(DEPLOY, ...path), 'utf8')
const directory = makeDirectory()
afterAll(() => rmSync(directory, { recursive: true }))

/** What a program prints, on both streams; a failure is thrown with it. */
async function outputOf(program: string, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { cwd: DEPLOY }).catch(
    (error) => {
      throw new Error(`${program} ${args[0]} failed: ${error.stdout}${error.stderr}`)
    },
  )
  return stdout + stderr
}

interface ComposeService {
  readonly build?: object
  readonly command?: string
  readonly network_mode?: string
  readonly ports?: readonly string[]
}

const objects = ['kubernetes-serve.yaml', 'kubernetes-sidecar.yaml'].flatMap((name) =>
  parseAllDocuments(read(name)).map((one) => one.toJS()),
)
const composeServices: Readonly<Record<string, ComposeService>> = parseAllDocuments(
  read('compose.yaml'),
  { merge: true },
)[0]?.toJS().services
const dashboard = JSON.parse(read('dashboard.json'))

describe('types', () => {
  /** Compiles `const value: type = …` for each of them, as TypeScript refuses unknown fields there. */
  async function expectTypes(name: string, before: string, values: readonly [string, unknown][]) {
    const folder = join(directory, name)
    mkdirSync(folder)
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
    const lines = values.map(
      ([type, value], at) => `export const value${at}: ${type} = ${JSON.stringify(value, null, 1)}`,
    )
    writeFileSync(join(folder, 'values.ts'), [before, ...lines].join('\n'))
    const compilerOptions = {
      module: 'nodenext',
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      types: [],
    }
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
    const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
    expect(await outputOf(process.execPath, compiler, '--project', folder)).toBe('')
  }

  test.skipIf(!hasHelm())('Kubernetes knows every field', async () =>
    expectTypes(
      'kubernetes',
      '',
      [...objects, ...(await renderChart(EVERY_VALUE))]
        .filter(({ kind }) => kind !== 'PodMonitor')
        .map((one) => {
          const group = one.apiVersion === 'v1' ? 'core/v1' : one.apiVersion.replace('.k8s.io', '')
          return [`import('kubernetes-types/${group}').${one.kind}`, one]
        }),
    ),
  )

  test('Grafana knows every field', () =>
    expectTypes(
      'grafana',
      `
      import type { GraphFieldConfig } from '@grafana/grafana-foundation-sdk/common'
      import type * as grafana from '@grafana/grafana-foundation-sdk/dashboard'
      import type { Dataquery } from '@grafana/grafana-foundation-sdk/prometheus'
      import type { Options as Stat } from '@grafana/grafana-foundation-sdk/stat'
      import type { Options as Graph } from '@grafana/grafana-foundation-sdk/timeseries'

      /** A type of the library as JSON: without methods, and with the values of enums. */
      type Json<T> = T extends string ? \`\${T}\`
        : T extends readonly (infer U)[] ? Json<U>[]
        : T extends object ? { [K in keyof T as K extends \`_\${string}\` ? never : K]: Json<T[K]> }
        : T
      type Panel<Type, Options, Custom> =
        Omit<Json<grafana.Panel>, 'type' | 'targets' | 'options' | 'fieldConfig'> & {
          type: Type
          targets: Json<Dataquery>[]
          options: Partial<Json<Options>>
          fieldConfig: {
            defaults: Omit<Json<grafana.FieldConfig>, 'custom'> & { custom?: Partial<Json<Custom>> }
            overrides: []
          }
        }
      type Dashboard = Omit<Json<grafana.Dashboard>, 'panels'> & {
        panels: (Panel<'stat', Stat, never> | Panel<'timeseries', Graph, GraphFieldConfig>)[]
      }`,
      [['Dashboard', dashboard]],
    ))
})

test('Compose builds the image once', () => {
  expect(Object.values(composeServices).filter(({ build }) => build)).toHaveLength(1)
})

test('each Compose server is published at its advertised address', () => {
  const published = (composeServices.raftcached?.ports ?? []).flatMap((mapping) => {
    const [, outside, inside = ''] = mapping.split(':')
    expect(outside).toBe(inside)
    const [first = 0, last = first] = inside.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
  const servers = Object.values(composeServices).filter(({ command }) =>
    command?.includes('addsrv'),
  )
  expect(servers).toHaveLength(3)
  const { lb = {}, proxy = {} } = composeServices
  expect(published).toContain(11211)
  for (const { command = '', network_mode } of [...servers, lb, proxy]) {
    expect(network_mode).toBe('service:raftcached')
    expect(command).toContain('--cip 0.0.0.0')
  }
  for (const { command = '' } of servers) {
    expect(command).toContain('--advertise-cip 0.0.0.0')
    const port = Number(/--cport (\d+)/.exec(command)?.[1])
    expect(published).toEqual(expect.arrayContaining([port, port + 1_000]))
  }
})

test('each member of the Compose cluster has its own data, and the same peers and key', async () => {
  const services: Record<string, { environment: Record<string, string>; volumes: string[] }> =
    parseAllDocuments(read('compose-cluster.yaml'), { merge: true })[0]?.toJS().services
  const help = await outputOf(
    process.execPath,
    commandPath('store'),
    'serve',
    '--help',
    '--verbose',
  )
  const { key, ...members } = services
  expect(key?.volumes).toEqual(['cluster:/cluster'])
  expect(Object.keys(members)).toHaveLength(3)
  for (const [name, { environment, volumes }] of Object.entries(members)) {
    expect(volumes).toEqual([`${name}:/data`, 'cluster:/cluster:ro'])
    expect(environment.RAFTCACHED_PEERS).toBe(Object.keys(members).join())
    expect(environment.RAFTCACHED_CLUSTER_KEY).toBe('/cluster/key')
    for (const variable of Object.keys(environment))
      expect(help).toMatch(new RegExp(`${variable}\\b`))
  }
  expect(read('Dockerfile')).toMatch(/--owner=1000 .* \/cluster$/m)
})

test('each flag and variable exists', async () => {
  const commands = [
    ...Object.values(composeServices).flatMap(({ command }) => command ?? []),
    ...Object.entries({
      server: 'addsrv',
      lb: 'addlb',
      backup: 'backup',
      proxy: 'proxy',
      serve: 'serve',
    }).map(([name, command]) => {
      const variables = read('systemd', `${name}.env`).match(/^#?RAFTCACHED_\w+/gm) ?? []
      return [command, ...variables].join(' ')
    }),
  ]
  expect(commands).toHaveLength(10)
  const help = new Map<string, string>()
  for (const name of ['addsrv', 'addlb', 'backup', 'proxy', 'serve']) {
    const flags = name === 'serve' ? ['--help', '--verbose'] : ['--help']
    help.set(name, await outputOf(process.execPath, commandPath('store'), name, ...flags))
  }
  for (const command of commands) {
    const [name = '', ...words] = command.split(/\s+/)
    for (const word of words) {
      const [flag] = /^--[a-z-]+|RAFTCACHED_\w+/.exec(word) ?? []
      if (flag) expect(help.get(name)).toMatch(new RegExp(`${flag}\\b`))
    }
  }
})

test.skipIf(!has('systemd-analyze'))('systemd verifies the units without warnings', async () => {
  const units = readdirSync(SYSTEMD).filter((name) => /\.(service|socket)$/.test(name))
  expect(units).toHaveLength(8)
  const paths = units.map((name) => {
    // It looks whether the program is there.
    const text = read('systemd', name).replace('Start=raftcached ', `Start=${process.execPath} `)
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  })
  expect(await outputOf('systemd-analyze', 'verify', ...paths)).toBe('')
})

test.skipIf(!has('docker-compose'))('Compose accepts its files', async () => {
  for (const file of ['compose.yaml', 'compose-serve.yaml', 'compose-cluster.yaml']) {
    expect(await outputOf('docker-compose', '--file', file, 'config', '--quiet')).toBe('')
  }
})

describe.skipIf(!has('promtool'))('Prometheus', () => {
  test('accepts its configuration and the rules', async () => {
    for (const file of ['prometheus.yml', 'prometheus-serve.yml'])
      expect(await outputOf('promtool', 'check', 'config', file)).toContain('SUCCESS')
  })

  test('alerts when it should', async () => {
    expect(await outputOf('promtool', 'test', 'rules', 'alerts-test.yml')).toContain('SUCCESS')
  })

  test('accepts every query of the dashboard', async () => {
    const queries: string[] = [
      ...dashboard.annotations.list,
      ...dashboard.panels.flatMap(({ targets }: { targets: unknown[] }) => targets),
    ].map(({ expr }) => expr.replaceAll('$__rate_interval', '1m'))
    const rules = queries.map((expr, at) => ({ record: `query_${at}`, expr }))
    const path = join(directory, 'queries.yml')
    writeFileSync(path, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }))
    expect(await outputOf('promtool', 'check', 'rules', path)).toContain(`${rules.length} rules`)
  })
})

test('servers export every metric that the alerts and the dashboard use', async ({ skip }) => {
  const cluster = await TestCluster.prepare(2)
  try {
    const port = await freePorts(2)
    cluster.startBalancer()
    for (const [at, server] of cluster.servers.entries()) {
      cluster.startServer(server, '--hport', String(port + at))
    }
    await cluster.ready()
    await runCli('store', ['backup', join(directory, 'backup'), '--lbport', cluster.lbcport])
    const replies = await Promise.all(
      cluster.servers.map((_, at) => fetch(`http://127.0.0.1:${port + at}/metrics`)),
    )
    skip(replies[0]?.status === 404, 'servers have no /metrics')
    const text = (await Promise.all(replies.map((reply) => reply.text()))).join('\n')
    const served = [...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name)
    const used = `${read('alerts.yml')}${read('dashboard.json')}`
      .match(/\b(raft|mem)cached_(?!balancer_|proxy_)[a-z_]+/g)
      ?.map((name) => name.replace(/_bucket$/, ''))
    expect(served).toEqual(expect.arrayContaining([...new Set(used)]))
  } finally {
    await cluster.stop()
  }
})
