/** The chart's hook before an upgrade. test/compat/kubernetes/pods.test.ts runs it on real pods. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { check, probe, serves } from '../../examples/deploy/chart/files/check-rollout.mjs'

/** `x` is a ready pod whose probe a network policy refuses. */
const STATES: Record<string, string> = {
  '+': 'ready',
  '!': 'unready',
  '-': 'down',
  '?': 'silent',
  x: 'down',
}
const ROLLOUT = { REPLICAS: '3', STRATEGY: 'RollingUpdate', CHECKSUM: 'new', LIVE_CHECKSUM: 'old' }
const NO_RESTART = { CHECKSUM: 'old' }
const FORMER = { FORMER_NAME: 'shop', CHART: 'a', LIVE_FORMER_PEERS: 'shop-0.shop-peers.ns.svc' }

/** @param history The pods' states in each second, of which the last stays. */
function verdictOf(history: string, env: object): Promise<string | null> {
  const seconds = history.split(' ')
  let nowMs = 0
  const states = (): string => seconds[Math.min(nowMs / 1_000, seconds.length - 1)] ?? ''
  const LIVE_PEERS = [...states()].map((_, at) => `pod-${at}.peers`).join(' ') || undefined
  const io = {
    probe: async (host: string) => STATES[states().charAt(Number(host.charAt(4)))],
    serves: async () => /[+x]/.test(states()),
    sleep: async (ms: number) => {
      nowMs += ms
    },
    nowMs: () => nowMs,
  }
  return check({ ...ROLLOUT, LIVE_PEERS, ...env }, io)
}

test.each([
  ['a first installation', '', {}],
  ['a rollout of ready pods', '+++', {}],
  ['a rollout once a pod has returned', '-++ -++ +++', {}],
  ['a rollout that begins with the broken pod', '++-', {}],
  ['a rollout of a cluster without a majority', '-?-', {}],
  ['a rollout of five pods beside a dead pod', '-++++', { REPLICAS: '5' }],
  ['an upgrade without a restart beside a dead pod', '-++', NO_RESTART],
  ['an upgrade without a restart behind a network policy', '???', NO_RESTART],
  ['OnDelete beside a dead pod', '-++', { STRATEGY: 'OnDelete' }],
  ['the removal of dead pods', '+++--', NO_RESTART],
  ['a dependency that has its new name', '+++', FORMER],
  ["a new dependency beside a parent's ConfigMap", '', { ...FORMER, LIVE_FORMER_PEERS: 'a' }],
  ['a new dependency beside another alias', '', { ...FORMER, LIVE_FORMER_CHART: 'b' }],
  ['a rollout of a survivor beside two silent pods', '??!', {}],
  ['an applied upgrade beside a dead pod', '-++', { ...NO_RESTART, APPLIED_CHECKSUM: 'old' }],
  ['turning the login off', '+++', { LIVE_LOGIN: 'true', LOGIN: 'false' }],
  ['omitting a login that is off', '+++', { LIVE_LOGIN: 'false', LOGIN: 'unset' }],
])('allows %s', async (_, history, env) => {
  expect(await verdictOf(history, env)).toBeNull()
})

test.each([
  ['a rollout beside a dead first pod', '?++', {}, 'not ready: pod-0.'],
  ['a rollout beside a dead second pod', '+-+', {}, 'not ready: pod-1.'],
  ['a rollout after a short outage', '--- --- -++', {}, 'not ready: pod-0.'],
  ['a rollout while another is about to stop a pod', `${'+++ '.repeat(9)}-++`, {}, 'pod-0.'],
  ['a rollout while a pod comes and goes', `${'+++ ++- '.repeat(40)}+++`, {}, 'still restarting'],
  ['a rollout of five pods beside two dead pods', '-+-++', { REPLICAS: '5' }, 'pod-0 pod-2.'],
  ['a rollout behind a network policy', '??-', {}, 'port 9150'],
  ['a rollout behind a policy that refuses connections', '-xx', {}, 'port 9150'],
  ['the removal of pods beside a dead pod', '++-++', NO_RESTART, 'not ready: pod-2.'],
  ['the removal of pods in a rollout', '+++++', {}, 'an upgrade of its own, and wait until'],
  ['a new name', '', FORMER, 'fullnameOverride to shop'],
  [
    'a repeated rollout beside a dead pod',
    '-++',
    { ...NO_RESTART, APPLIED_CHECKSUM: 'a' },
    'pod-0.',
  ],
  ['a rollback beside a dead pod', '-++', { APPLIED_CHECKSUM: 'new' }, 'pod-0.'],
  ['omitting the login', '+++', { LIVE_LOGIN: 'true', LOGIN: 'unset' }, 'login.enabled=false'],
])('refuses %s', async (_, history, env, why) => {
  expect(await verdictOf(history, env)).toContain(why)
})

test('tells a pod that is down from a connection that a mesh cuts', async () => {
  const statuses = [200, 503]
  const server = createServer((_, response) => {
    const status = statuses.shift()
    if (status) response.writeHead(status).end()
    else response.destroy()
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  for (const state of ['ready', 'unready', 'silent'])
    expect(await probe('127.0.0.1', port)).toBe(state)
  await once(server.close(), 'close')
  expect(await probe('127.0.0.1', port)).toBe('down')
})

test('counts only a reply as proof that the Service has a ready pod', async () => {
  const replies = ['VERSION 1.6.45\r\n', '']
  const server = createTcpServer((socket) => socket.resume().end(replies.shift() ?? ''))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  expect(await serves('127.0.0.1', port)).toBe(true)
  expect(await serves('127.0.0.1', port)).toBe(false)
  await once(server.close(), 'close')
  expect(await serves('127.0.0.1', port)).toBe(false)
})
