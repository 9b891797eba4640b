/** A real API server admits the manifests, and their pods, under the `restricted` Pod Security standard. */
import { spawn, spawnSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { kill, makeDirectory } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'

const DEPLOY = join(ROOT, 'examples', 'deploy')
const TOKEN = 'test'

async function startApiServer() {
  const directory = makeDirectory()
  const port = await freePorts(3)
  const [clients, peers] = [1, 2].map((step) => `http://127.0.0.1:${port + step}`)
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey
  writeFileSync(join(directory, 'key'), key.export({ type: 'pkcs1', format: 'pem' }))
  writeFileSync(join(directory, 'tokens'), `${TOKEN},admin,1,system:masters\n`)
  const commands = [
    `etcd --listen-client-urls=${clients} --advertise-client-urls=${clients} --listen-peer-urls=${peers}`,
    `kube-apiserver --etcd-servers=${clients} --bind-address=127.0.0.1 --secure-port=${port} --cert-dir=.
      --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
      --token-auth-file=tokens --disable-admission-plugins=ServiceAccount --service-account-issuer=test
      --service-account-key-file=key --service-account-signing-key-file=key`,
  ]
  const children = commands.map((command) => {
    const [program = '', ...args] = command.split(/\s+/)
    return spawn(program, args, { cwd: directory, stdio: 'ignore' })
  })
  onTestFinished(async () => {
    await Promise.all(children.map((child) => kill(child)))
    rmSync(directory, { recursive: true })
  })
  const ask = (path: string, body?: object) =>
    new Promise<{ status: number | undefined; warning: unknown; text: string }>(
      (resolve, reject) => {
        const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
        const options = { host: '127.0.0.1', port, path, headers, rejectUnauthorized: false }
        request({ ...options, method: body ? 'POST' : 'GET' }, async (reply) => {
          resolve({
            status: reply.statusCode,
            warning: reply.headers.warning,
            text: await text(reply),
          })
        })
          .on('error', reject)
          .end(JSON.stringify(body))
      },
    )
  await eventually(
    'the API server',
    async () => (await ask('/readyz').catch(() => null))?.status === 200,
    120_000,
  )
  return ask
}

longTest('Kubernetes admits every object and every pod', { timeout: 300_000 }, async ({ skip }) => {
  skip(['etcd', 'kube-apiserver'].some((name) => spawnSync(name, ['--version']).error))
  const ask = await startApiServer()
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
  await ask('/api/v1/namespaces', { metadata: { name: 'cache', labels } })
  const create = (object: { apiVersion: string; kind: string; [field: string]: unknown }) => {
    const group = object.apiVersion === 'v1' ? 'api/v1' : `apis/${object.apiVersion}`
    const plural = `${object.kind.toLowerCase().replace(/y$/, 'ie')}s`
    return ask(`/${group}/namespaces/cache/${plural}?fieldValidation=Strict`, object)
  }
  const podOf = (name: string, spec: object) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec,
  })
  const unconfined = await create(podOf('unconfined', { containers: [{ name: 'a', image: 'a' }] }))
  expect(unconfined.text).toContain('violates PodSecurity')

  const objects = readdirSync(DEPLOY)
    .filter((name) => name.startsWith('kubernetes'))
    .flatMap((name) => parseAllDocuments(readFileSync(join(DEPLOY, name), 'utf8')))
    .map((document) => document.toJS())
  const pods = objects
    .filter(({ spec }) => spec.template)
    .map(({ metadata, spec: { template, volumeClaimTemplates = [] } }) => {
      const { volumes = [], containers, initContainers = [] } = template.spec
      for (const { image, startupProbe } of [...containers, ...initContainers]) {
        if (image.includes('raftcached')) expect(startupProbe, metadata.name).toBeDefined()
      }
      const claims = volumeClaimTemplates.map(
        ({ metadata: { name } }: { metadata: { name: string } }) => {
          return { name, persistentVolumeClaim: { claimName: name } }
        },
      )
      return podOf(metadata.name, { ...template.spec, volumes: [...volumes, ...claims] })
    })
  expect(pods).toHaveLength(6)
  for (const object of [...objects, ...pods]) {
    const { status, warning, text } = await create(object)
    expect([status, warning], text).toEqual([201, undefined])
  }
})
