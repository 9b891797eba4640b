/**
 * `npm run check -- install [tarball|git]` installs the package as users do, into an empty directory
 * without this lock file: from a tarball, and from the git URL of the last commit.
 *
 * It starts a cluster there, sets and reads a value, kills the leader, and reads the value again.
 * Before the kill, it compiles and runs every example of the library's page.
 * It uses the Node.js and npm in PATH.
 */
import { execFile, spawn } from 'node:child_process'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { EXAMPLE_PACKAGES, writeLibraryProject } from '../../support/docs/library-project.ts'
import { blocksOf, printedBy, readPage, withPorts } from '../../support/docs/pages.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/ports.ts'
import { io, kill, makeDirectory } from '../../support/processes.ts'

const PORTS = 9
const SERVERS = 3
/** How much cluster output is shown on failure. */
const LOG_CHARACTERS = 4_000

const run = promisify(execFile)
const say = (text: string) => process.stdout.write(`${text}\n`)

async function textOf(program: string, args: readonly string[], cwd: string): Promise<string> {
  return (await run(program, args, { cwd })).stdout.trim()
}

/** @returns the formatted duration. */
async function install(folder: string, spec: string): Promise<string> {
  const startMs = Date.now()
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
  await run('npm', ['install', '--no-audit', '--no-fund', spec], { cwd: folder })
  return `${((Date.now() - startMs) / 1000).toFixed(1)} s`
}

async function use(folder: string, port: number): Promise<string> {
  const program = join(folder, 'node_modules', '.bin', 'raftcached')
  const balancer = { host: '127.0.0.1', port: port + 2 * SERVERS }
  const httpPort = balancer.port + 2
  const ports = ['--cport', port, '--sport', port + SERVERS]
  const ofBalancer = [
    '--lbcport',
    balancer.port,
    '--lbsport',
    balancer.port + 1,
    '--lbhport',
    httpPort,
  ]
  const cluster = spawn(program, ['up', ...ports, ...ofBalancer].map(String), {
    cwd: folder,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let log = ''
  for (const stream of [cluster.stdout, cluster.stderr]) {
    stream.on('data', (part) => {
      log = (log + part).slice(-LOG_CHARACTERS)
    })
  }
  const client = (...args: string[]) =>
    textOf(program, ['client', ...args, '--lbport', String(balancer.port)], folder)
  const expectHello = async () => {
    const value = await client('read', 'greeting')
    if (value !== 'hello') throw new Error(`greeting is ${JSON.stringify(value)}, not hello`)
  }
  try {
    await eventually('all servers vote', async () => {
      if (cluster.exitCode !== null) throw new Error('the cluster has exited')
      const { leader, members } = await fetchStatus(io, [balancer])
      return leader !== null && members.filter(({ voter }) => voter).length === SERVERS
    })
    for (const path of ['/', '/page/main.js', '/page/page.css']) {
      const { status } = await fetch(`http://127.0.0.1:${httpPort}${path}`, { method: 'HEAD' })
      if (status !== 200) throw new Error(`${path} of the web page is answered with ${status}`)
    }
    const exampleCount = await runExamples(folder, balancer.port)
    await client('set', 'greeting', 'hello')
    await expectHello()
    const pid = Number(/\bpid (\d+)/.exec(await client('stats'))?.[1])
    process.kill(pid, 'SIGKILL')
    await expectHello()
    return `the page, ${exampleCount} examples of the library, set, read, kill -9 of the leader (${pid}), read again`
  } catch (error) {
    throw new Error(`${(error as Error).message}\nCluster output:\n${log}`)
  } finally {
    await kill(cluster, 'SIGTERM')
  }
}

/** @returns the number of examples. */
async function runExamples(project: string, balancer: number): Promise<number> {
  const { devDependencies } = JSON.parse(readPage('package.json'))
  const types = ['node', 'express', 'express-session'].map((name) => `@types/${name}`)
  const names = ['typescript', ...types, ...EXAMPLE_PACKAGES]
  const specs = names.map((name) => `${name}@${devDependencies[name]}`)
  await run('npm', ['install', '--no-audit', '--no-fund', '--ignore-scripts', ...specs], {
    cwd: project,
  })
  const programs = blocksOf('js', 'docs/reference/library.md').map((code) =>
    withPorts(code, { balancer, clients: [], http: [] }),
  )
  const files = writeLibraryProject(project, programs)
  await run(join(project, 'node_modules', '.bin', 'tsc'), [], { cwd: project }).catch((error) => {
    throw new Error(`the examples do not compile: ${error.stdout}`)
  })
  for (const [at, file] of files.entries()) {
    const output = await textOf(process.execPath, [file], project)
    const expected = printedBy(programs[at] ?? '').trim()
    if (output !== expected) throw new Error(`${file} printed ${output}, not ${expected}`)
  }
  return files.length
}

/** TypeScript 5 resolves packages for `module: commonjs` without reading their `exports`. */
async function useFromCommonJs(folder: string): Promise<string> {
  await run('npm', ['install', '--no-audit', '--no-fund', 'typescript@5', '@types/node@26'], {
    cwd: folder,
  })
  const source = `import { type Client, connect } from 'raftcached'
const open: (cluster: string) => Promise<Client> = connect
console.log(typeof open)`
  writeFileSync(join(folder, 'program.ts'), source)
  const flags = ['--strict', '--module', 'commonjs', '--target', 'es2022']
  await run(join(folder, 'node_modules', '.bin', 'tsc'), [...flags, 'program.ts'], { cwd: folder })
  const output = await textOf(process.execPath, ['program.js'], folder)
  if (output !== 'function') throw new Error(`a CommonJS program printed ${output}, not function`)
  return 'a CommonJS program in TypeScript compiles and runs'
}

const root = process.cwd()
const directory = makeDirectory()
try {
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', directory], { cwd: root })
  const [tarball = ''] = readdirSync(directory)
  const commit = await textOf('git', ['rev-parse', 'HEAD'], root)
  const specs = { tarball: join(directory, tarball), git: `git+file://${root}#${commit}` }
  const port = await freePorts(2 * PORTS)
  const [only] = process.argv.slice(2)
  const chosen = Object.entries(specs).filter(([name]) => only === undefined || name === only)
  if (chosen.length === 0) throw new Error(`unknown method ${only}: use tarball or git`)
  const all = chosen.map(async ([name, spec], at) => {
    const folder = join(directory, name)
    const took = await install(folder, spec)
    say(`${name}: installed in ${took}: ${await use(folder, port + at * PORTS)}`)
    if (name === 'tarball') say(`${name}: ${await useFromCommonJs(folder)}`)
  })
  // Wait for both, so that a failure of one leaves no process of the other running.
  const failed = (await Promise.allSettled(all)).flatMap((result) =>
    result.status === 'rejected' ? [result.reason as Error] : [],
  )
  for (const error of failed) say(`failed: ${error.message}`)
  if (failed.length > 0) process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
