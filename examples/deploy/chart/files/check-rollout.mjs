/**
 * The hook before an upgrade or a rollback. It fails if Kubernetes would stop a pod that the majority needs.
 *
 * A StatefulSet stops all surplus pods at once. It then replaces the others from the highest number down, and
 * waits until each new pod is ready. It ignores the disruption budget, and the pods with lower numbers.
 *
 * The variables that begin with LIVE_ come from the ConfigMap, which the upgrade has not changed yet.
 */
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { get } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'

/** Outlasts the restart of a pod, and the 30 s for which DNS may name its former address. */
const WAIT_MS = 60_000
/**
 * How long the same pods must be ready. In a rollout that is under way, all pods answer for some seconds,
 * because the next pod serves for 5 s after its deletion. Nor must an election pass for a lost majority.
 */
const STEADY_MS = 12_000
const PROBE_MS = 5_000

/** @returns `ready`, `unready`, `down`, or `silent` if the network may be at fault. */
export async function probe(name, port = 9150) {
  try {
    // A server accepts its address in the Host header, but not the pod's name.
    const { address: host } = await lookup(name)
    const signal = AbortSignal.timeout(PROBE_MS)
    const request = get({ host, port, path: '/readyz/quorum', agent: false, signal })
    const [response] = await once(request, 'response')
    response.destroy()
    return { 200: 'ready', 503: 'unready' }[response.statusCode] ?? 'silent'
  } catch ({ code }) {
    return code === 'ENOTFOUND' || code === 'ECONNREFUSED' ? 'down' : 'silent'
  }
}

/** Whether a server answers behind the Service, which leads only to ready pods. */
export async function serves(host, port = 11211) {
  const socket = connect({ host, port, signal: AbortSignal.timeout(PROBE_MS) })
  socket.write('version\r\n')
  try {
    for await (const _reply of socket) return true
  } catch {
    // A Service without ready pods refuses or drops the connection.
  }
  return false
}

const IO = { probe, serves, sleep: (ms) => delay(ms), nowMs: () => performance.now() }

const majorityOf = (pods) => Math.floor(pods.length / 2) + 1

/** Without a majority no pod is ready, and an upgrade can only help. */
function hasNoMajority(pods) {
  const count = (wanted) => pods.filter(({ state }) => state === wanted).length
  // One answer proves that the network admits this hook, so the silent pods are down.
  return count('ready') === 0 && (count('unready') > 0 || count('silent') < majorityOf(pods))
}

/** @returns why the upgrade must wait; null if it may begin. */
function whyUnsafe(pods, replicas, restarts) {
  const staying = pods.slice(0, replicas)
  const spare = staying.length - majorityOf(pods)
  if (restarts && spare < 1)
    return 'this upgrade removes pods and also restarts the others: change replicas in an upgrade of its own, and wait until raftcached status no longer lists the removed pods'
  const last = staying.findLastIndex(({ state }) => state === 'ready')
  if (pods.every(({ state }) => state !== 'ready'))
    return 'no pod reports that it is ready: if the pods run, let your network policy or mesh admit this hook to their port 9150'
  const unready = staying.filter(({ state }) => state !== 'ready')
  const lower = unready.filter((pod) => staying.indexOf(pod) < last)
  if (unready.length <= spare && (!restarts || lower.length < spare)) return null
  const names = unready.map(({ name }) => name).join(' ')
  return `this upgrade would stop a pod that the majority needs, because these pods are not ready: ${names}. Repeat it when they are ready. If they need the new values, upgrade with updateStrategy.type=OnDelete and the present replicas, and delete these pods`
}

/** A parent or another alias may have a ConfigMap of the former name. */
function hasFormerCluster({ FORMER_NAME: name, CHART, LIVE_FORMER_PEERS, LIVE_FORMER_CHART }) {
  const isCluster = LIVE_FORMER_PEERS?.startsWith(`${name}-0.${name}-peers.`)
  return isCluster && (LIVE_FORMER_CHART ?? CHART) === CHART
}

/** A rollback runs the hook as it was once rendered, so APPLIED_CHECKSUM alone may be outdated. */
function changesPods({ CHECKSUM, LIVE_CHECKSUM, APPLIED_CHECKSUM = LIVE_CHECKSUM }) {
  return CHECKSUM !== LIVE_CHECKSUM || CHECKSUM !== APPLIED_CHECKSUM
}

/** @returns why the upgrade is refused; null if it may begin. */
export async function check(env, io = IO) {
  if (env.LIVE_LOGIN === 'true' && env.LOGIN === 'unset')
    return 'the pods require a login, but login.enabled is not set: upgrade with login.enabled=true to keep the login, or with login.enabled=false to turn it off'
  if (hasFormerCluster(env) && !env.LIVE_PEERS)
    return `this upgrade would replace the cluster ${env.FORMER_NAME} with an empty cluster of another name: set fullnameOverride to ${env.FORMER_NAME}`
  const hosts = env.LIVE_PEERS?.split(' ') ?? []
  const replicas = Number(env.REPLICAS)
  const restarts = env.STRATEGY !== 'OnDelete' && changesPods(env)
  if (hosts.length === 0 || (!restarts && replicas >= hosts.length)) return null
  const startMs = io.nowMs()
  let steady = { picture: '', sinceMs: startMs }
  for (;;) {
    const look = async (host) => ({ name: host.split('.')[0], state: await io.probe(host) })
    const pods = await Promise.all(hosts.map(look))
    // A network policy may refuse the probes, as a pod that is down does.
    const isOutage = hasNoMajority(pods) && !(await io.serves(env.SERVICE))
    const why = isOutage ? null : whyUnsafe(pods, replicas, restarts)
    const picture = pods.map(({ state }) => state === 'ready').join()
    const nowMs = io.nowMs()
    if (why !== null || picture !== steady.picture) {
      if (nowMs - startMs >= WAIT_MS)
        return why ?? 'the pods are still restarting: repeat the upgrade when they are ready'
      steady = { picture, sinceMs: nowMs }
    }
    if (nowMs - steady.sinceMs >= STEADY_MS) return null
    await io.sleep(1_000)
  }
}

if (process.env.CHECKSUM) {
  const why = await check(process.env)
  if (why === null) process.exit(0)
  console.error(why)
  console.error(
    'after a refused rollback, Helm accepts no upgrade until you roll back to the revision that last changed the pods, even if helm history calls it failed; add --no-hooks only if that revision is refused too',
  )
  process.exit(1)
}
