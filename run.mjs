// @ts-check
/**
 * Builds `dist` and runs a task. The npm scripts `suite`, `check`, `bench`, `package` and `docs` call
 *
 *     node run.mjs SCRIPT NAME [ARGUMENT...]
 *
 * and `npm run SCRIPT -- --help` lists the names. The remaining arguments go to the task.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'

/**
 * @typedef {object} Command
 * @property {string} program
 * @property {string[]} args
 * @property {Record<string, string>} [env] Added to the environment.
 *
 * @typedef {object} Task
 * @property {string} purpose
 * @property {Command} command
 */

/** @type {Record<string, Record<string, Task>>} */
const SCRIPTS = {
  suite: {
    ci: suite('ci', 'the part of the slower suites that .ci/run chooses'),
    integration: suite('integration', 'fault tests, simulated scenarios and real clusters'),
    compat: suite('compat', 'client libraries, the browser, examples and upgrades'),
    stress: suite('stress', "short fuzzer and torture runs, and the benchmark's tests"),
    all: program('the gate for a release: every test and planted bug', 'test/release-gate/main.ts'),
    long: vitest('every test, with more rounds and fresh seeds; takes hours', [], { LONG: '1' }),
  },
  check: {
    install: program('install the package as users do', 'test/compat/install/main.ts'),
    memcached: program("run memcached's own tests", 'test/compat/memcached-suite/main.ts'),
    differential: program('compare replies with memcached', 'test/compat/differential/main.ts'),
    torture: program('inject faults into real processes', 'test/stress/torture/main.ts'),
    fuzz: program('send mutated requests and messages', 'test/stress/fuzz/main.ts', [
      '--expose-gc',
    ]),
    guards: program('list the guards that no test notices', 'test/guards/main.ts'),
  },
  bench: {
    main: program('throughput and latency, compared with other stores', 'bench/main.ts'),
    pair: program('throughput, compared with another build', 'bench/pair.ts'),
    commands: program('CPU time of each command and interface', 'bench/commands.ts'),
    pages: program('whole pages of Django, Rails and PHP across a network', 'bench/pages.ts'),
    restarts: program('the outage when a full server restarts', 'bench/restarts.ts'),
    member: program('the wait at a member that loads or catches up', 'bench/member.ts'),
    growth: program('the costs of a cache of gigabytes', 'bench/growth.ts'),
    failover: program('the wait at the other members when the leader fails', 'bench/failover.ts'),
    service: program('the wait of open connections during systemctl restart', 'bench/service.ts'),
    shards: program('throughput and keys per server with 1, 3 and 5 copies', 'bench/shards.ts'),
    profile: program('CPU profile of one workload', 'bench/profile.ts'),
    cache: program('eviction, memory use and cache mode', 'bench/cache.ts'),
    library: program('the Node.js library, beside ioredis and node-redis', 'bench/library.ts'),
    watch: program('cost and latency of watches', 'bench/watch.ts'),
    runtime: program('peak memory, pages from a cold start, and idle CPU', 'bench/runtime.ts'),
  },
  package: {
    linux: program('a .deb, and a tarball if Node.js can be included', 'packaging/main.ts'),
  },
  docs: {
    reference: vitest('regenerate the command and metrics references, and the client settings', [
      'test/unit/reference.test.ts',
      '--update',
    ]),
    output: program(
      'recapture the output of the commands in the manual',
      'test/support/docs/capture.ts',
    ),
    page: program('recapture the screenshots of the web page', 'bench/page-pictures.ts'),
  },
}

/**
 * The task that a script runs if no name is given.
 * @type {Record<string, string>}
 */
const DEFAULT_NAMES = { bench: 'main', package: 'linux' }

await main(process.argv.slice(2))

/** @param {string[]} argv */
async function main([script = '', ...args]) {
  const tasks = SCRIPTS[script]
  if (tasks === undefined) fail(`usage: node run.mjs ${Object.keys(SCRIPTS).join('|')} NAME`)
  const usage = describeUsage(script, tasks)
  const [first] = args
  if (first === '--help' || first === '-h') {
    console.log(usage)
    return
  }

  const isNamed = first !== undefined && !first.startsWith('-')
  const name = isNamed ? first : DEFAULT_NAMES[script]
  if (name === undefined) fail(`${script}: a name is required\n\n${usage}`)
  const task = Object.hasOwn(tasks, name) ? tasks[name] : undefined
  if (task === undefined) fail(`${script}: unknown name "${name}"\n\n${usage}`)

  const purpose = script === 'package' ? 'package' : 'test'
  await run({ program: process.execPath, args: ['prepare.mjs', purpose] })
  const taskArgs = isNamed ? args.slice(1) : args
  await run({ ...task.command, args: [...task.command.args, ...taskArgs] })
}

/**
 * A task that runs tests against the built package.
 * @param {string} purpose
 * @param {string[]} args
 * @param {Record<string, string>} env
 * @returns {Task}
 */
function vitest(purpose, args, env = {}) {
  return {
    purpose,
    command: { program: 'vitest', args: ['run', ...args], env: { BUILT: '1', ...env } },
  }
}

/**
 * @param {string} name A suite of test/suites.ts.
 * @param {string} purpose
 * @returns {Task}
 */
function suite(name, purpose) {
  return vitest(purpose, [], { SUITE: name })
}

/**
 * A task that runs a program of `test`, `bench` or `packaging`.
 * @param {string} purpose
 * @param {string} path
 * @param {string[]} nodeFlags
 * @returns {Task}
 */
function program(purpose, path, nodeFlags = []) {
  return { purpose, command: { program: process.execPath, args: [...nodeFlags, path] } }
}

/**
 * @param {string} script
 * @param {Record<string, Task>} tasks
 */
function describeUsage(script, tasks) {
  const defaultName = DEFAULT_NAMES[script]
  const width = Math.max(...Object.keys(tasks).map((name) => name.length))
  const lines = Object.entries(tasks).map(([name, { purpose }]) => {
    const note = name === defaultName ? ' (default)' : ''
    return `  ${name.padEnd(width)}  ${purpose}${note}`
  })
  const placeholder = defaultName === undefined ? 'NAME' : '[NAME]'
  return [`Usage: npm run ${script} -- ${placeholder} [ARGUMENT...]`, '', ...lines].join('\n')
}

/**
 * Runs a command, and exits with its status if it fails.
 * @param {Command} command
 */
async function run({ program, args, env }) {
  const child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, ...env } })
  // The terminal sends SIGINT to the child as well, and a second one would cut its cleanup short.
  const ignore = () => {}
  const terminate = () => child.kill('SIGTERM')
  process.on('SIGINT', ignore).on('SIGTERM', terminate)
  const [status, signal] = await once(child, 'exit').catch((error) => {
    return fail(`cannot run ${program}: ${error.message}`)
  })
  process.off('SIGINT', ignore).off('SIGTERM', terminate)
  if (signal !== null) process.exit(128 + constants.signals[/** @type {NodeJS.Signals} */ (signal)])
  if (status !== 0) process.exit(status)
}

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(message)
  process.exit(2)
}
