/** The chart as Helm renders it. pods.test.ts runs it. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { MIB } from '../../../src/protocol/bytes.ts'
import { peakMemoryBytes } from '../../../src/server/limits/peak-memory.ts'
import { commandPath, makeDirectory } from '../../support/processes.ts'
import { execute } from '../package/debian.ts'
import {
  CHART,
  EVERY_VALUE,
  hasHelm,
  helm,
  REQUIRED_VALUES,
  renderChart,
  writeParent,
} from './helm.ts'

async function rendered(values: object, flags: string[] = [], chart = CHART) {
  const objects = await renderChart({ ...REQUIRED_VALUES, ...values }, flags, chart)
  const find = (wanted: string) => objects.find(({ kind }) => kind === wanted)
  const pod = find('StatefulSet').spec.template
  const jobs = objects.filter(({ kind }) => kind === 'Job')
  const [check, keep] = jobs.map(({ spec }) => spec.template)
  const pods = objects.flatMap(({ spec }) => spec?.template ?? [])
  return { objects, find, jobs, pod, pods, check, keep, server: pod.spec.containers[0] }
}

function temporaryDirectory(): string {
  const directory = makeDirectory()
  onTestFinished(() => rmSync(directory, { recursive: true }))
  return directory
}

/** A copy of the chart whose lookups find these objects, by kind and name. */
function chartBeside(objects: object): string {
  const chart = temporaryDirectory()
  cpSync(CHART, chart, { recursive: true })
  const file = join(chart, 'templates/_values.tpl')
  const found = `dig (index . 2) (last .) dict (fromJson \`${JSON.stringify(objects)}\`)`
  writeFileSync(file, readFileSync(file, 'utf8').replace(/(?<={{ )lookup [^|]*/, found))
  return chart
}

function renderedAsDependency(values: object, chart = CHART) {
  const parent = temporaryDirectory()
  writeParent(parent, chart, { ...REQUIRED_VALUES, ...values })
  return rendered({}, [], parent)
}

describe.skipIf(!hasHelm())('the chart', () => {
  test.each([REQUIRED_VALUES, EVERY_VALUE])('passes the linter', async (values) => {
    expect(await helm(['lint', '--strict'], values)).toContain('0 chart(s) failed')
  })

  test.each([
    [{ image: '' }, 'set image'],
    [{ keep: [] }, 'set keep'],
    [{ keep: [''] }, 'set keep'],
    [{ keep: ['a: b:'] }, 'of keep has a space or a comma'],
    [{ keep: parse('- session:') }, 'entry of keep as {"session":null}: put the entry in quot'],
    [{ keepId: parse('{hex:64}') }, 'put the entry in quotation marks'],
    [{ keepId: ['app:'] }, 'is not a form'],
    [{ keep: ['a:', 0] }, 'entry of keep as 0'],
    [{ keep: ['a:', false] }, 'entry of keep as false'],
    [{ login: { password: 'a' } }, 'login.password is set, but login.enabled is not'],
    [{ resources: { requests: { cpu: 1 }, limits: { cpu: '900m' } } }, 'above the limit'],
    [{ replicas: null }, 'replicas is empty'],
    [{ memory: null }, 'memory is empty'],
    [{ runAs: 0 }, 'runAs'],
    [{ runAs: true }, 'runAs'],
    [{ extraEnvVars: [{ name: 'MEMCACHED_EXTRA_FLAGS' }] }, 'belongs to the chart'],
    [{ extraEnvVars: [{ name: 'MEMCACHED_PASSWORD' }] }, 'set login.enabled=true'],
    [{ extraEnvVars: [{ name: 'RAFTCACHED_AUTH_FILE' }] }, 'set login.enabled=true'],
    [{ replicas: 2 }, 'replicas'],
    [{ replicas: 7 }, 'replicas'],
    [{ memory: '256Mi' }, 'memory'],
    [{ replicaCount: 5 }, 'replicaCount'],
    [{ fullnameOverride: 'my.sessions' }, 'cannot name a Service'],
  ])('refuses %j', async (values, error) => {
    await expect(rendered(values)).rejects.toThrow(error)
  })

  test('gives the server valid options, and enough memory', async () => {
    const { find, server } = await rendered(EVERY_VALUE)
    const directory = temporaryDirectory()
    for (const [name, value] of Object.entries<string>(find('Secret').data))
      writeFileSync(join(directory, name), Buffer.from(value, 'base64'), { mode: 0o600 })
    const args = server.args.map((arg: string) =>
      arg.replace('$(POD_IP)', '127.0.0.1').replace(/=\/(etc\/raftcached|data)/, `=${directory}`),
    )
    const env = {
      RAFTCACHED_PEERS: find('ConfigMap').data.peers,
      RAFTCACHED_AUTH_FILE: join(directory, 'users'),
    }
    const lists = find('ConfigMap').data.lists.split(' ')
    const command = [commandPath('store'), 'serve', '--check', ...lists, ...args]
    expect(await execute(process.execPath, command, { env })).toEqual({
      stdout: 'the options are valid\n',
      stderr: '',
    })
    expect(env.RAFTCACHED_PEERS.split(' ').at(-1)).toBe('sessions-4.sessions-peers.shop.svc')
    const limitBytes = Number.parseInt(server.resources.limits.memory, 10) * MIB
    expect(limitBytes).toBeGreaterThan(peakMemoryBytes(EVERY_VALUE.memory * MIB))
  })

  test('restarts no pod for other replicas or lists, and tells its hook so', async () => {
    const lists = { keep: ['a:'], keepId: ['{hex:64}'], except: ['a:b'], exceptSuffix: [':lock'] }
    const [before, after] = [await rendered({}), await rendered({ replicas: 5, ...lists })]
    expect(after.pod).toEqual(before.pod)
    const { checksum } = before.find('ConfigMap').data
    expect(after.check.spec.containers[0].env).toContainEqual({ name: 'CHECKSUM', value: checksum })
    for (const change of [{ memory: 64 }, { updateStrategy: { type: 'OnDelete' } }])
      expect((await rendered(change)).find('ConfigMap').data.checksum).not.toBe(checksum)
  })

  test('checks the lists before an upgrade stores them', async () => {
    const { command, args } = (await rendered({ except: ['all', 'a:'] })).check.spec.containers[1]
    const checking = execute(process.execPath, [commandPath('store'), ...command.slice(1), ...args])
    await expect(checking).rejects.toThrow('cannot be combined')
  })

  test.each([
    ['keepId={hex:64}', '--keep=session: --keep-id={hex:64}'],
    ['keepId={hex:64,alnum:40}', '--keep=session: --keep-id={hex:64} --keep-id={alnum:40}'],
    ['keepId={uuid,digits:28-39}', '--keep=session: --keep-id={uuid} --keep-id={digits:28-39}'],
    ['keepId[0]={hex:64}', '--keep=session: --keep-id={hex:64}'],
    ['keep={a:,null,}', '--keep=a:'],
    ['keepId=app:{hex:64}', '--keep=session: --keep-id=app:{hex:64}'],
    ['keep=cart:,keepId={},except=', '--keep=cart:'],
  ])('understands --set %s', async (setting, lists) => {
    expect((await rendered({}, ['--set', setting])).find('ConfigMap').data.lists).toBe(lists)
  })

  // --reuse-values likewise omits the defaults that an earlier chart lacked.
  test('takes the default of an empty value', async () => {
    const { image, keep, replicas, memory, runAs, ...defaults } = parse(
      readFileSync(join(CHART, 'values.yaml'), 'utf8'),
    )
    const emptied = (values: object) =>
      Object.fromEntries(Object.keys(values).map((key) => [key, null]))
    const sections = Object.entries<object>(defaults)
      .filter(([, value]) => value.constructor === Object)
      .map(([key, value]) => [key, emptied(value)])
    const flags = ['--set=login.enabled=true,login.password=a,backups.enabled=true']
    const withoutKey = async (values: object, flags: string[]) =>
      JSON.stringify((await rendered(values, flags)).objects).replace(/"cluster.key":"[^"]*"/, '')
    expect(await withoutKey(emptied(defaults), [])).toBe(await withoutKey({}, []))
    expect(await withoutKey(Object.fromEntries(sections), flags)).toBe(await withoutKey({}, flags))
  })

  test.each([
    [{}, 'unset'],
    [{ enabled: null }, 'unset'],
    [{ enabled: true }, 'true'],
    [{ enabled: false, password: 'a' }, 'false'],
  ])('overrides a former login only on request: %j', async (login, value) => {
    const { server, find, check } = await rendered({ login })
    expect(server.args.includes('--allow-anonymous')).toBe(value === 'false')
    expect(find('ConfigMap').data.login).toBe(value)
    expect(check.spec.containers[0].env).toContainEqual({ name: 'LOGIN', value })
  })

  test('refuses to omit a login that the pods or an existing Secret have', async () => {
    const sessions = (await rendered({ login: { enabled: true } })).find('StatefulSet')
    const chart = chartBeside({ StatefulSet: { sessions } })
    await expect(rendered({}, [], chart)).rejects.toThrow(/require a login.*login.enabled=false/)
    await rendered({ login: { enabled: false } }, [], chart)
    const secrets = chartBeside({
      Secret: { both: { data: { users: 'YQ==' } }, key: { data: {} } },
    })
    await expect(rendered({ existingSecret: 'both' }, [], secrets)).rejects.toThrow('has users')
    await rendered({ existingSecret: 'key' }, [], secrets)
  })

  test('tells its hook which pods Kubernetes has accepted, unless the ConfigMap does', async () => {
    const { find } = await rendered({})
    const [servers, map] = [find('StatefulSet'), find('ConfigMap')]
    for (const [sessions, peers, value] of [
      [undefined, undefined, undefined],
      [servers, map, undefined],
      [{ metadata: {} }, { data: {} }, undefined],
      [servers, { data: { checksum: 'refused' } }, map.data.checksum],
      [{ metadata: {} }, map, 'none'],
    ]) {
      const live = { StatefulSet: { sessions }, ConfigMap: { 'sessions-peers': peers } }
      const { check } = await rendered({ memory: 64 }, [], chartBeside(live))
      const applied = check.spec.containers[0].env.find(
        ({ name }: { name: string }) => name === 'APPLIED_CHECKSUM',
      )
      expect(applied?.value).toBe(value)
    }
  })

  test('ends an upgrade only when the removed pods have lost their votes', async () => {
    const [script] = (await rendered({})).keep.spec.containers.at(-1).args
    const mocks = `voters=5
      raftcached() { printf '{"voter":true},%.0s' $(seq $voters); echo '{"voter":false}'; }
      sleep() { ((voters--)); }`
    expect((await execute('bash', ['-c', `${mocks}\n${script}`])).stdout).toBe('3\n')
    const stuck = execute('bash', ['-c', `${mocks}\nsleep() { SECONDS=121; }\n${script}`])
    await expect(stuck).rejects.toThrow(/^the cluster .* more than 3 voters/m)
  })

  test.each([
    [{ limits: { cpu: '200m' } }, 'cpu', '200m 200m', '50m 200m'],
    [{ limits: { cpu: 0.04 } }, 'cpu', '0.04 0.04', '0.04 0.04'],
    [{ limits: { cpu: '' }, requests: { cpu: '' } }, 'cpu', '250m undefined', '50m undefined'],
    [{ limits: { cpu: 2 } }, 'cpu', '250m 2', '50m 2'],
    [{ requests: { memory: '1Gi' } }, 'memory', '1Gi 1Gi', '128Mi 256Mi'],
    [{ requests: { memory: '720M' } }, 'memory', '720M 709Mi', '128Mi 256Mi'],
  ])('requests no more than the limit with %j', async (resources, key, ...expected) => {
    const { server, check } = await rendered({ resources })
    const ranges = [server, check.spec.containers[0]].map(
      ({ resources: { requests, limits } }) => `${requests[key]} ${limits[key]}`,
    )
    expect(ranges).toEqual(expected)
  })

  test("gives a site's settings to every pod", async () => {
    const { objects, pods } = await rendered(EVERY_VALUE)
    expect(pods).toHaveLength(4)
    for (const { metadata } of objects)
      expect(metadata).toMatchObject({ labels: { owner: 'shop' }, annotations: { contact: 'ops' } })
    for (const { metadata, spec } of pods) {
      expect(metadata.labels).toMatchObject({ team: '12345678', owner: 'shop' })
      expect(metadata.annotations).toMatchObject({ audited: 'true', contact: 'ops' })
      expect(spec.imagePullSecrets).toEqual([{ name: 'mirror' }, { name: 'registry' }])
      expect(spec.affinity.nodeAffinity).toEqual(EVERY_VALUE.affinity.nodeAffinity)
      for (const { image, resources } of [...spec.containers, ...(spec.initContainers ?? [])])
        expect([image, resources.limits.cpu]).toEqual(['mirror.example/raftcached:1', '2'])
    }
  })

  test("adds a site's settings to its own", async () => {
    const podLabels = { 'app.kubernetes.io/name': 'shop' }
    const resources = { limits: { memory: '3Gi' } }
    const { find, pod, server, keep } = await rendered({ ...EVERY_VALUE, podLabels, resources })
    const { selector } = find('StatefulSet').spec
    expect(pod.metadata.labels).toMatchObject(selector.matchLabels)
    expect(
      pod.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution,
    ).toEqual([
      { topologyKey: 'rack' },
      { topologyKey: 'kubernetes.io/hostname', labelSelector: selector },
    ])
    expect(pod.spec.topologySpreadConstraints).toMatchObject([
      { topologyKey: 'room', labelSelector: selector },
    ])
    expect(server.env).toContainEqual({ name: 'UV_THREADPOOL_SIZE', value: '8' })
    expect(server.resources).toEqual({ ...resources, requests: { cpu: '1', memory: '3Gi' } })
    expect(keep.spec.containers[0].resources).toEqual({
      requests: { cpu: '10m', memory: '128Mi' },
      limits: { memory: '256Mi' },
    })
    const [backup] = find('Deployment').spec.template.spec.containers
    expect([backup.args.at(-1), backup.resources.limits.memory]).toEqual(['--with-cache', '1Gi'])
  })

  test.each([
    ['raftcached:1', 'mirror.example/hub/raftcached:1'],
    ['team/raftcached:1', 'mirror.example/hub/team/raftcached:1'],
    ['localhost:5000/team/raftcached:1', 'mirror.example/hub/team/raftcached:1'],
    ['mirror.example/hub/raftcached:1', 'mirror.example/hub/raftcached:1'],
  ])('takes %s from the global registry', async (image, expected) => {
    const { server } = await rendered({ image, global: { imageRegistry: 'mirror.example/hub' } })
    expect(server.image).toBe(expected)
  })

  test("keeps a mesh's sidecar out of its hooks, unless they ask for it", async () => {
    const [istio, linkerd] = ['sidecar.istio.io/inject', 'linkerd.io/inject']
    const meshed = { podLabels: { [istio]: 'true' }, podAnnotations: { [linkerd]: 'enabled' } }
    const injections = async (values: object) => {
      const { pod, check, keep } = await rendered(values)
      return [pod, check, keep].map(
        ({ metadata }) => `${metadata.labels[istio]} ${metadata.annotations[linkerd]}`,
      )
    }
    expect(await injections(meshed)).toEqual(['true enabled', 'false disabled', 'false disabled'])
    expect(await injections({ ...meshed, hooks: meshed })).toEqual(Array(3).fill('true enabled'))
  })

  test("leaves the release's name to a parent chart", async () => {
    const { objects, check } = await renderedAsDependency({})
    for (const { metadata } of objects) expect(metadata.name).toMatch(/^sessions-raftcached/)
    expect(check.spec.containers[0].env).toContainEqual({ name: 'FORMER_NAME', value: 'sessions' })
    const { find } = await renderedAsDependency({ fullnameOverride: 'store' })
    expect(find('StatefulSet').metadata.name).toBe('store')
  })

  const peersOf = (name: string, data = {}, release = 'sessions') => ({
    [`${name}-peers`]: {
      metadata: { annotations: { 'meta.helm.sh/release-name': release } },
      data: { peers: `${name}-0.${name}-peers.shop.svc`, ...data },
    },
  })

  test.each([
    ['its cluster of 0.8.0', peersOf('sessions'), 'sessions'],
    ['that cluster after an upgrade', peersOf('sessions', { chart: 'raftcached' }), 'sessions'],
    ["a parent's ConfigMap", peersOf('sessions', { peers: 'a' }), 'sessions-raftcached'],
    ['another alias', peersOf('sessions', { chart: 'carts' }), 'sessions-raftcached'],
    ['another release', peersOf('sessions', {}, 'other'), 'sessions-raftcached'],
    [
      'both names',
      { ...peersOf('sessions'), ...peersOf('sessions-raftcached') },
      'sessions-raftcached',
    ],
  ])('chooses its name as a dependency beside %s', async (_, ConfigMap, name) => {
    const { find } = await renderedAsDependency({}, chartBeside({ ConfigMap }))
    expect(find('ConfigMap')).toMatchObject({
      metadata: { name: `${name}-peers` },
      data: { chart: 'raftcached' },
    })
  })

  test('renders the same objects every time with an existing Secret', async () => {
    const values = { ...EVERY_VALUE, existingSecret: 'mine' }
    expect((await rendered(values)).find('Secret')).toBeUndefined()
    expect(await renderChart(values)).toEqual(await renderChart(values))
  })

  test('asks for no log of a hook, which would crash Flux', async () => {
    const { jobs } = await rendered({})
    expect(jobs).toHaveLength(2)
    expect(JSON.stringify(jobs)).not.toContain('hook-output-log-policy')
  })

  test('has the fields that Kubernetes adds to a claim, which Argo CD compares', async () => {
    expect((await rendered({})).find('StatefulSet').spec.volumeClaimTemplates).toMatchObject([
      { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' } },
    ])
  })

  async function jobNames(values: object, flags: string[] = []): Promise<string[]> {
    return (await rendered(values, flags)).jobs.map(({ metadata }) => metadata.name)
  }

  test.each([
    { keep: ['session:', 'cart:'] },
    { keepId: ['{hex:64}'] },
    { image: 'raftcached:2' },
    { replicas: 5 },
    { hooks: { podLabels: { job: 'yes' } } },
  ])('renames its Jobs for %j, because kubectl apply cannot change them', async (change) => {
    expect(new Set([...(await jobNames({})), ...(await jobNames(change))]).size).toBe(4)
  })

  test('lets Kubernetes delete its finished Jobs', async () => {
    for (const { spec } of (await rendered({})).jobs)
      expect(spec.ttlSecondsAfterFinished).toBeGreaterThan(0)
  })

  test("gives its Jobs the guide's names in an upgrade, and valid names otherwise", async () => {
    expect(await jobNames({}, ['--is-upgrade'])).toEqual(['sessions-check', 'sessions-keep'])
    for (const name of await jobNames({ fullnameOverride: 'a'.repeat(52) }))
      expect(name).toMatch(/^[-a-z0-9]{1,63}$/)
  })

  test('keeps Kubernetes and YAML from changing a prefix', async () => {
    const { find, keep } = await rendered({ keep: ['$(POD_IP):', '-a', '123', "it's"] })
    expect(find('ConfigMap').data.lists).toBe("--keep=$(POD_IP): --keep=-a --keep=123 --keep=it's")
    const [hook] = keep.spec.containers
    expect([hook.command.at(-1), ...hook.args]).toEqual(['--', '$$(POD_IP):', '-a', '123', "it's"])
  })

  test('leaves the user to OpenShift', async () => {
    // Helm ignores a null in the values of a parent chart.
    for (const { pods } of [
      await rendered({ runAs: null }),
      await renderedAsDependency({ runAs: false }),
    ])
      expect(JSON.stringify(pods)).not.toMatch(/runAsUser|runAsGroup|"fsGroup"/)
  })
})
