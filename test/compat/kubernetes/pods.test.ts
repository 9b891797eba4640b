/**
 * Runs the commands of docs/deployments/kubernetes.md on real pods, under Pod Security `restricted`, while
 * three sites have visitors. Each test prints its failed pages. The tests of the chart build on each other.
 *
 * The one node has local volumes. It cannot show the death of a node, a partition between nodes, zones, network
 * policies, meshes, or volumes that move between nodes. Neither Flux nor Argo CD is run.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { blocksIn } from '../../support/docs/pages.ts'
import { sectionOf } from '../../support/docs/sections.ts'
import { eventually } from '../../support/eventually.ts'
import { longDescribe } from '../../support/long.ts'
import { ROOT } from '../../support/root.ts'
import { execute } from '../package/debian.ts'
import { CHART, writeParent } from './helm.ts'
import { IMAGE, RELEASE, RELEASED_IMAGE } from './images.ts'
import { canRunKubernetes, KubernetesNode } from './node.ts'
import { describePages, Visitors } from './visitors.ts'

const WAIT_MS = 180_000
const ONE_NODE = { image: IMAGE, scheduling: { onePerNode: false, cpu: '100m' } }

/** Sessions of Rails, from before and during the copy from memcached. */
const [EARLY, LATE] = ['0a', '1b'].map((digits) => `_session_id:2::${digits.repeat(32)}`) as [
  string,
  string,
]

let node: KubernetesNode

const guide = (heading: string, info = 'sh manual'): string[] =>
  blocksIn(info, sectionOf('deployments/kubernetes', heading))

async function run(script: string | undefined): Promise<string> {
  if (script === undefined) throw new Error('the guide lacks this block')
  return node.run(script)
}

/** Repeats a script until it succeeds. */
function until(script: string): Promise<unknown> {
  return eventually(script, () => run(`${script}\necho done`), WAIT_MS)
}

function inPod(pod: string, command: string): Promise<string> {
  return run(`kubectl exec ${pod} -- raftcached ${command}`)
}

function apply(manifest: string): Promise<string> {
  const local = manifest
    .replace(/image: .*raftcached:.*/g, `image: ${IMAGE}`)
    .replace(/cpu: \d+m/g, 'cpu: 50m')
    .replace(/ *# At most one server per machine.*\n(.*\n){8}/, '')
  writeFileSync(join(node.directory, 'manifest.yaml'), local)
  return run('kubectl apply --filename manifest.yaml')
}

async function awaitReady(...pods: string[]): Promise<void> {
  const names = pods.map((pod) => `pod/${pod}`).join(' ')
  await until(`kubectl wait ${names} --for=condition=Ready --timeout=10s || { sleep 1; false; }`)
}

/** No session may be lost or outdated. With a majority, no page on a new connection may fail. */
async function checkVisitors(visitors: Visitors, what: string, hadMajority = true): Promise<void> {
  const pages = await visitors.take()
  console.log(`${what}\n${describePages(pages)}`)
  expect(pages.filter(({ result }) => result === 'wrong')).toEqual([])
  if (!hadMajority) return
  expect(pages.filter(({ site, result }) => site !== 'persistent' && result !== 'ok')).toEqual([])
}

/** Runs a command of Helm that its first hook must refuse. @returns the log of that hook. */
async function refusalOf(script: string | undefined): Promise<string> {
  const output = await run(script).catch((error: Error) => error.message)
  const [job] = /sessions-check(-[0-9a-f]{8})?/.exec(output) ?? []
  if (job === undefined) throw new Error(`the hook has not refused ${script}\n${output}`)
  return run(`kubectl logs job/${job} --all-containers`)
}

/** Changes when one of the objects is replaced, or is being deleted. */
function identitiesOf(objects: string): Promise<string> {
  return run(
    `kubectl get ${objects} --output custom-columns=:metadata.name,:metadata.uid,:metadata.deletionTimestamp`,
  )
}

/**
 * Runs a script that ends with the deletion of several pods, and waits until they are gone. The wait of
 * kubectl 1.34 can mistake a successor for the deleted pod, and then never ends (kubernetes#135562).
 */
async function deletePods(
  pods: string[],
  script = `kubectl delete pod ${pods.join(' ')}`,
): Promise<void> {
  const listUids = `kubectl get pod ${pods.join(' ')} --ignore-not-found --output 'jsonpath={.items[*].metadata.uid}'`
  const uids = (await run(listUids)).split(' ')
  await run(`${script.trimEnd()} --wait=false`)
  const areGone = async () => {
    const current = await run(`sleep 0.2; ${listUids}`)
    return !uids.some((uid) => current.includes(uid))
  }
  await eventually(`${pods.join(', ')} are gone`, areGone, WAIT_MS)
}

function printLogsOnFailure(): void {
  onTestFailed(async () => {
    const logs = 'kubectl logs $pod --all-containers --prefix --tail 14 | cut -c-330 || true'
    console.error(
      await run(`
        pgrep --list-full 'kubectl|helm' || true
        kubectl get pods --output wide
        for pod in $(kubectl get pods --output name); do ${logs}; done`),
    )
  })
}

/** Each test has a limit of its own, and the first includes the start of the node. */
function scenario(name: string, body: () => Promise<void>): void {
  test(name, { timeout: 600_000 }, () => {
    printLogsOnFailure()
    return body()
  })
}

longDescribe('Kubernetes', () => {
  describe.skipIf(!canRunKubernetes())('on one node', () => {
    beforeAll(async () => {
      node = new KubernetesNode()
      await node.start()
    }, 600_000)
    afterAll(() => node?.stop(), 120_000)

    describe('the chart', chartScenarios)
    describe('a release of an earlier chart', releasedChartScenarios)
    describe('the manifests', manifestScenarios)
  })
})

function chartScenarios(): void {
  const [install, drill, createSecret, applyRendered] = guide('Install')
  const [upgrade, removePrefix, deleteClaims] = guide('Change the values')
  const [undo, repair] = guide('Repair a pod that is not ready')
  const upgradeAtOnce = upgrade?.replace(' --wait', '')
  const [replaceVolume = ''] = guide('Replace a lost volume')
  const PODS = ['sessions-0', 'sessions-1', 'sessions-2']
  let values = { ...parse(guide('Install', 'yaml')[0] ?? ''), ...ONE_NODE }
  let visitors: Visitors

  function setValues(changes: object): void {
    values = { ...values, ...changes }
    writeFileSync(join(node.directory, 'values.yaml'), stringify(values))
  }

  const evict = (pod: string): string => `
    echo '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"${pod}"}}' |
      kubectl create --raw /api/v1/namespaces/shop/pods/${pod}/eviction --filename -`

  /** Asks until the budget allows the eviction. @param onAllowed Runs while the old pod still has its log. */
  async function evictAndAwait(pod: string, onAllowed?: () => Promise<void>): Promise<void> {
    const uidOf = `kubectl get pod ${pod} --output 'jsonpath={.metadata.uid}'`
    const uid = await run(uidOf)
    await until(`${evict(pod)} || { sleep 1; false; }`)
    await onAllowed?.()
    await until(`sleep 1; uid=$(${uidOf}); [ "$uid" != ${uid} ]`)
  }

  async function awaitMembers(count: number): Promise<void> {
    const isComplete = async (): Promise<boolean> => {
      await run('sleep 2')
      const { members } = JSON.parse(await inPod('sessions-1', 'status --json'))
      return members.length === count && members.every(({ voter }: { voter: boolean }) => voter)
    }
    await eventually(`${count} voters`, isComplete, WAIT_MS)
  }

  async function checkPages(what: string, hadMajority = true): Promise<void> {
    await awaitReady(...PODS)
    await checkVisitors(visitors, what, hadMajority)
  }

  scenario('installs a cluster in which a flush spares the sessions', async () => {
    await node.useNamespace('shop')
    setValues({})
    expect(await run(install)).toContain('1 machine may fail now')
    expect(await run(drill)).toMatch(/hello$/)
    await inPod('sessions-1', 'client set page cached')
    await inPod('sessions-1', 'client flush')
    expect(await inPod('sessions-1', 'client read _session_id:drill')).toBe('hello')
    await expect(inPod('sessions-1', 'client read page')).rejects.toThrow('status 1')
    await awaitReady(...PODS)
    const { problems } = JSON.parse(await inPod('sessions-1', 'status --json'))
    expect(problems.map(({ code }: { code: string }) => code)).toEqual(['portOpen'])
  })

  scenario('takes the sessions of memcached', async () => {
    const [deleteDrill, dryRun, copy = ''] = guide('Move from memcached')[0]?.split('\n') ?? []
    await apply(MEMCACHED)
    await awaitReady('memcached')
    const set = (key: string): string =>
      `printf 'set ${key} 0 3600 5\\r\\nalice\\r\\n' | nc -N $(kubectl get service memcached --output 'jsonpath={.spec.clusterIP}') 11211 | grep STORED`
    const read = (key: string): string => `kubectl exec sessions-1 -- raftcached client read ${key}`
    await until(set(EARLY))
    await run(deleteDrill)
    expect(await run(dryRun)).toMatch(/^1 item/)
    await run(`
      {
        until ${read(EARLY)}; do sleep 1; done >&2
        ${set(LATE)} >&2
        printf '\\003'
        until ${read(LATE)}; do sleep 1; done >&2
      } | script --quiet --return --command '${copy}' /dev/null
      kubectl delete pod memcached --now`)
    expect(await run(read(LATE))).toBe('alice')
    visitors = await Visitors.start(node, 'sessions')
  })

  scenario(
    'adds a prefix without a restart, removes none, and refuses an invalid list',
    async () => {
      const pods = await identitiesOf(`pods ${PODS.join(' ')}`)
      setValues({ keep: ['_session_id:', 'cart:'] })
      await run(upgrade)
      expect(await inPod('sessions-0', 'config keep')).toContain('cart:')
      setValues({ keep: ['_session_id:'], except: ['all', 'a:'] })
      expect(await refusalOf(upgrade)).toContain('cannot be combined')
      setValues({ except: [] })
      await run(upgrade)
      expect(await inPod('sessions-0', 'config keep')).toContain('cart:')
      await run(removePrefix)
      expect(await inPod('sessions-0', 'config keep')).not.toContain('cart:')
      expect(await identitiesOf(`pods ${PODS.join(' ')}`)).toBe(pods)
      await checkPages('new lists')
    },
  )

  scenario('keeps its key and its cache in a rollout, which repairs a broken upgrade', async () => {
    const readKey = "kubectl get secret sessions --output 'jsonpath={.data}'"
    const key = await run(readKey)
    await inPod('sessions-1', 'client set page cached')
    setValues({ extraArgs: ['--misspelled'] })
    await run(upgradeAtOnce)
    await until('sleep 1; kubectl logs sessions-2 | grep misspelled')
    await until('sleep 1; kubectl get pod sessions-2 | grep CrashLoopBackOff')
    setValues({ extraArgs: [], memory: 200 })
    await run(undo)
    await checkPages('rollout')
    expect(await run(readKey)).toBe(key)
    expect(await inPod('sessions-1', 'client read page')).toBe('cached')
  })

  scenario('stops no second pod beside a dead pod, and repairs that pod', async () => {
    await run(`
      kubectl set image pod/sessions-0 server=raftcached:missing
      kubectl wait pod/sessions-0 --for=condition=Ready=false --timeout=120s`)
    await checkVisitors(visitors, 'death of a pod', false)
    const survivors = await identitiesOf('pods sessions-1 sessions-2')
    // The deployed revision has changed the pods, and a return to it must not count as another change.
    expect(await refusalOf('helm rollback sessions 1')).toContain('are not ready: sessions-0')
    await run(`helm rollback sessions $(helm history sessions | awk '/\\tdeployed/ { print $1 }')`)
    setValues({ keep: ['_session_id:', 'wishes:'] })
    await run(upgradeAtOnce)
    setValues({ memory: 256 })
    expect(await refusalOf(upgrade)).toContain('these pods are not ready: sessions-0')
    expect(await identitiesOf('pods sessions-1 sessions-2')).toBe(survivors)
    await run(repair)
    await run('kubectl rollout status statefulset/sessions')
    await checkPages('upgrade beside a dead pod')
  })

  scenario('survives an eviction, and a forced delete of the leader', async () => {
    await evictAndAwait('sessions-1')
    await checkPages('eviction')
    const { leader, members } = JSON.parse(await inPod('sessions-1', 'status --json'))
    const { sip } = members.find(({ id }: { id: string }) => id === leader)
    await run(`kubectl delete pod --field-selector status.podIP=${sip} --force --grace-period=0`)
    await checkPages('forced delete')
  })

  scenario('allows no eviction until the successor of a lost volume votes', async () => {
    const lostMs = Date.now()
    await run(replaceVolume)
    await evictAndAwait('sessions-1', async () => {
      const evictedMs = Date.now()
      const promotion = await run(
        '{ kubectl logs sessions-1; kubectl logs sessions-2; } | grep "now counts" | sort | tail -n 1',
      )
      const promotedMs = Date.parse(JSON.parse(promotion).time)
      expect(promotedMs).toBeGreaterThan(lostMs)
      expect(promotedMs).toBeLessThan(evictedMs)
    })
    await checkPages('lost volume, and then an eviction')
    await awaitMembers(3)
  })

  scenario('grows to five pods, and shrinks to three', async () => {
    setValues({ replicas: 5 })
    await run(upgrade)
    await awaitMembers(5)
    setValues({ replicas: 3 })
    await run(upgrade)
    await awaitMembers(3)
    await run(deleteClaims)
    await checkPages('3, 5 and 3 pods')
  })

  scenario('returns after all pods have stopped at once', async () => {
    await inPod('sessions-1', 'client set page cached')
    await deletePods(PODS)
    await checkPages('all pods at once', false)
    await expect(inPod('sessions-1', 'client read page')).rejects.toThrow('status 1')
  })

  scenario('founds no cluster beside a survivor, and recovers from it', async () => {
    // The survivor may lack the last writes, which is not what this test is about.
    await visitors.pause()
    await deletePods(
      PODS.slice(0, 2),
      replaceVolume.replace(/\S*sessions-0/g, (name) => `${name} ${name.replace(/0$/, '1')}`),
    )
    await until('sleep 2; kubectl logs sessions-0 | grep -q "raftcached recover"')
    visitors.resume()
    await run(guide('Recover from two lost volumes')[0])
    await checkPages('two lost volumes', false)
    await awaitMembers(3)
  })

  scenario('is restored after the loss of all volumes', async () => {
    const [fromFile, fromSchedule] = guide('Restore')
    await visitors.pause()
    await run(guide('Back up')[0])
    const file = await run(`
      kubectl exec deployment/sessions-backup -- raftcached backup --to /backups >/dev/null
      kubectl exec deployment/sessions-backup -- sh -c 'cd /backups && ls -t *.keystore | head -n 1'`)
    await run(`kubectl delete pvc ${PODS.map((pod) => `data-${pod}`).join(' ')} --wait=false`)
    await deletePods(PODS)
    await awaitReady(...PODS)
    expect(await run(fromFile)).toMatch(/restored \d\d items/)
    await inPod('sessions-0', `client delete ${LATE}`)
    expect(await run(`FILE=${file}\n${fromSchedule}`)).toContain('restored 1 item')
    visitors.resume()
    await checkPages('restore')
    await visitors.pause()
  })

  scenario('requires a login from an existing Secret, also behind a proxy', async () => {
    await node.useNamespace('rendered')
    await run(`
      ${createSecret}
      kubectl patch secret sessions-key --patch '{"stringData":{"users":"app:secret"}}'`)
    setValues({ existingSecret: 'sessions-key', login: { enabled: true } })
    await run(applyRendered)
    await awaitReady(...PODS)
    await run('kubectl wait jobs --all --for=condition=Complete --timeout=120s')
    await until(
      'sleep 1; kubectl exec deployment/sessions-backup -- ls /backups | grep -q keystore',
    )
    expect(await inPod('sessions-0', 'status')).toContain('healthy')
    await expect(inPod('sessions-0', 'client set a b --auth-file /dev/null')).rejects.toThrow()

    await apply(
      example('kubernetes-sidecar.yaml')
        .replace('replicas: 2', 'replicas: 1')
        .replace('registry.example/application', `${IMAGE}\n          command: [sleep, '600']`),
    )
    await run('kubectl rollout status deployment/application --timeout=120s')
    const session = `
      exec 3<>/dev/tcp/127.0.0.1/11211
      printf "set login 0 0 10\\r\\napp secret\\r\\n" >&3
      for _ in $(seq 300); do printf "set key 0 0 1\\r\\nv\\r\\n" >&3; sleep 0.2; done &
      head -n 301 <&3`
    const [replies] = await Promise.all([
      run(`kubectl exec deployment/application --container application -- bash -c '${session}'`),
      run('kubectl rollout restart statefulset/sessions'),
    ])
    expect(replies.split('\r\n')).toEqual(Array(301).fill('STORED'))
  })

  scenario('keeps a new prefix when it is rendered and applied again', async () => {
    setValues({ keep: [...values.keep, 'orders:'] })
    await run(applyRendered)
    await until('sleep 1; kubectl exec sessions-0 -- raftcached config keep | grep orders:')
  })
}

/** As a dependency, this chart took the release's name, which its volumes still have. */
const FIRST_CHART = '9317801'

function releasedChartScenarios(): void {
  const values = { ...ONE_NODE, image: RELEASED_IMAGE, memory: 64, keep: ['_session_id:'] }

  beforeAll(async () => {
    for (const [name, commit] of Object.entries({ first: FIRST_CHART, released: RELEASE }))
      await run(
        `mkdir ${name}; git -C ${ROOT} archive ${commit}:examples/deploy/chart | tar -xC ${name}`,
      )
  })

  async function checkUpgrade(name: string, upgrade: () => Promise<unknown>): Promise<void> {
    const lasting = async (): Promise<string[]> => [
      await identitiesOf('statefulsets,services,persistentvolumeclaims'),
      await run(`kubectl get secret ${name} --output 'jsonpath={.data}'`),
    ]
    const before = await lasting()
    const visitors = await Visitors.start(node, name)
    await upgrade()
    await run(`kubectl rollout status statefulset/${name}`)
    await checkVisitors(visitors, `upgrade of ${name} from ${RELEASE}`)
    await visitors.pause()
    expect(await lasting()).toEqual(before)
    const images = await run(
      "kubectl get pods --selector app.kubernetes.io/component=server --output 'jsonpath={..spec..image}'",
    )
    expect(images.split(' ')).toEqual(Array(3).fill(IMAGE))
  }

  scenario(
    'is upgraded in place as a dependency that has the names of the first chart',
    async () => {
      await node.useNamespace('dependency')
      const parent = join(node.directory, 'parent')
      writeParent(parent, join(node.directory, 'first'), values)
      await run('helm install dependency parent --wait')
      writeParent(parent, CHART, { ...values, image: IMAGE })
      await checkUpgrade('dependency', () => run('helm upgrade dependency parent --wait'))
    },
  )

  const upgrade = (setting: string): Promise<string> =>
    run(`helm upgrade alone examples/deploy/chart --reuse-values --set ${setting} --wait`)

  scenario('is upgraded in place with its stored values', async () => {
    await node.useNamespace('alone')
    writeFileSync(join(node.directory, 'released.yaml'), stringify(values))
    await run('helm install alone released --values released.yaml --wait')
    await checkUpgrade('alone', () => upgrade(`image=${IMAGE}`))
  })

  scenario('turns the login on, and off again', async () => {
    await upgrade('login.enabled=true')
    await expect(inPod('alone-0', 'client set a b --auth-file /dev/null')).rejects.toThrow()
    await upgrade('login.enabled=false')
    await inPod('alone-0', 'client set a b')
    const { problems } = JSON.parse(await inPod('alone-0', 'status --json'))
    expect(problems.map(({ code }: { code: string }) => code)).toEqual(['portOpen'])
  })
}

function example(name: string): string {
  return readFileSync(join(ROOT, 'examples/deploy', name), 'utf8')
}

function manifestScenarios(): void {
  async function checkRestart(pod: string, flags = ''): Promise<void> {
    await awaitReady(pod)
    await inPod(pod, `client set _session_id:1 alice ${flags}`)
    await run(`kubectl delete pod ${pod}`)
    await awaitReady(pod)
    expect(await inPod(pod, `client read _session_id:1 ${flags}`)).toBe('alice')
  }

  scenario('a backup leaves the pod of a single server, and returns', async () => {
    const forServer = (script = ''): string => script.replaceAll('sessions-0', 'memcached-0')
    await node.useNamespace('single')
    await apply(example('kubernetes-serve.yaml'))
    await checkRestart('memcached-0')
    await run(forServer(guide('Back up')[0]))
    await run(forServer(guide('Replace a lost volume')[0]))
    await awaitReady('memcached-0')
    expect(await run(forServer(guide('Restore')[0]))).toContain('restored 1 item')
  })

  scenario(
    "the image uses the volume of Bitnami's chart, and reports its small limit",
    async () => {
      await node.useNamespace('bitnami', 'baseline')
      await apply(BITNAMI)
      await checkRestart('memcached-0')
      expect(await inPod('memcached-0', 'status --json')).toContain('the cgroup allows 192 MiB')
    },
  )

  scenario('the released manifest runs this image', async () => {
    const path = `${RELEASE}:examples/deploy/kubernetes-serve.yaml`
    await node.useNamespace('released')
    await apply((await execute('git', ['show', path], { cwd: ROOT })).stdout)
    await checkRestart('memcached-0')
  })
}

const MEMCACHED = `
apiVersion: v1
kind: Pod
metadata: { name: memcached, labels: { app: memcached } }
spec:
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: memcached
      image: ${IMAGE}
      command: [/usr/bin/memcached]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
---
apiVersion: v1
kind: Service
metadata: { name: memcached }
spec: { selector: { app: memcached }, ports: [{ port: 11211 }] }`

/** The layout of Bitnami's chart with persistence, and its smallest preset. */
const BITNAMI = `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: memcached }
spec:
  selector: { matchLabels: { app: memcached } }
  template:
    metadata: { labels: { app: memcached } }
    spec:
      securityContext: { runAsUser: 1001, fsGroup: 1001 }
      containers:
        - name: memcached
          image: ${IMAGE}
          args: [/run.sh, -e/cache-state/memory_file]
          env: [{ name: MEMCACHED_EXTRA_FLAGS, value: '--keep _session_id:' }]
          resources: { limits: { memory: 192Mi } }
          readinessProbe: { tcpSocket: { port: 11211 }, periodSeconds: 1 }
          volumeMounts: [{ name: data, mountPath: /cache-state }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 8Gi } } }`
