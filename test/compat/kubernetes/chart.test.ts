/** The chart as Helm renders it. pods.test.ts runs it. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { peakMemoryBytes } from '../../../src/server/limits/peak-memory.ts'
import { commandPath, makeDirectory } from '../../support/processes.ts'
import { execute } from '../package/debian.ts'
import { EVERY_VALUE, hasHelm, helm, REQUIRED_VALUES, renderChart } from './helm.ts'

async function rendered(values: object) {
  const objects = await renderChart({ ...REQUIRED_VALUES, ...values })
  const find = (wanted: string) => objects.find(({ kind }) => kind === wanted)
  const pod = find('StatefulSet').spec.template
  return { find, pod, server: pod.spec.containers[0], kinds: objects.map(({ kind }) => kind) }
}

describe.skipIf(!hasHelm())('the chart', () => {
  test.each([REQUIRED_VALUES, EVERY_VALUE])('passes the linter', async (values) => {
    expect(await helm(['lint', '--strict'], values)).toContain('0 chart(s) failed')
  })

  test.each([
    [{ image: '' }, 'set image'],
    [{ keep: [] }, 'set keep'],
    [{ keep: 'session:' }, 'keep'],
    [{ keep: ['a: b:'] }, 'keep'],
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
    const directory = makeDirectory()
    onTestFinished(() => rmSync(directory, { recursive: true }))
    for (const [name, value] of Object.entries<string>(find('Secret').data))
      writeFileSync(join(directory, name), Buffer.from(value, 'base64'), { mode: 0o600 })
    const args = server.args.map((arg: string) =>
      arg.replace('$(POD_IP)', '127.0.0.1').replace(/=\/(etc\/raftcached|data)/, `=${directory}`),
    )
    const env = {
      RAFTCACHED_PEERS: find('ConfigMap').data.peers,
      RAFTCACHED_AUTH_FILE: join(directory, 'users'),
    }
    const command = [commandPath('store'), 'serve', '--check', ...args]
    expect(await execute(process.execPath, command, { env })).toEqual({
      stdout: 'the options are valid\n',
      stderr: '',
    })
    expect(env.RAFTCACHED_PEERS.split(' ').at(-1)).toBe('sessions-4.sessions-peers.shop.svc')
    const limitBytes = Number.parseInt(server.resources.limits.memory, 10) * MIB
    expect(limitBytes).toBeGreaterThan(peakMemoryBytes(EVERY_VALUE.memory * MIB))
  })

  test('restarts no pod when it is scaled', async () => {
    expect((await rendered({ replicas: 5 })).pod).toEqual((await rendered({})).pod)
  })

  test('renders the same objects every time with an existing Secret', async () => {
    const values = { ...EVERY_VALUE, existingSecret: 'mine' }
    expect((await rendered(values)).kinds).not.toContain('Secret')
    expect(await renderChart(values)).toEqual(await renderChart(values))
  })

  test('keeps Kubernetes and YAML from changing a prefix', async () => {
    const { find, server } = await rendered({ keep: ['$(POD_IP):', '-a', '123', "it's"] })
    expect(server.args).toEqual(expect.arrayContaining(['--keep=$$(POD_IP):', '--keep=-a']))
    const [hook] = find('Job').spec.template.spec.containers
    expect([hook.command.at(-1), ...hook.args]).toEqual(['--', '$$(POD_IP):', '-a', '123', "it's"])
  })

  test('leaves the user to OpenShift', async () => {
    const { pod } = await rendered({ runAs: null })
    expect(pod.spec.securityContext).not.toHaveProperty('runAsUser')
  })
})
