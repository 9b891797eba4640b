/**
 * npm run check -- memcached DIR [--only getset] [--role proxy] [--server HOST:PORT]
 *
 * Runs the tests in t/ of memcached's sources (DIR; no build needed) and libmemcached's
 * memccapable, against the leader, a follower and a proxy, each with no items and reset counters.
 * suite.ts lists which tests run, which may fail, and why the others are skipped.
 *
 * Exits with 1 on an unexpected failure, an incomplete test, a dead server, or a test that suite.ts
 * does not list.
 */
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'
import { memccapable, type Program, perlTest, writeBuildDirectory } from './programs.ts'
import { type Row, renderFailures, renderTable } from './report.ts'
import { run } from './run.ts'
import {
  type Address,
  GivenServer,
  OWN_ROLES,
  OwnCluster,
  type Role,
  type Servers,
} from './servers.ts'
import { NOT_RUN, notRunPattern, RUN } from './suite.ts'
import { isGood, judge, type Verdict } from './verdict.ts'

interface Flags {
  readonly server?: Address
  readonly role?: Role
  readonly only: readonly string[]
}

const ENDED_BY_SIGNAL = 130
const NOWHERE: Address = { host: '', port: 0 }

const print = (line: string) => void process.stdout.write(`${line}\n`)
const progress = (line: string) => void process.stderr.write(`${line}\n`)

const command = new Command('check memcached')
  .description("Runs memcached's own tests of its protocols, and memccapable.")
  .argument('<dir>', "memcached's sources: t/ and t/lib/ are needed, and nothing built")
  .option('--server <host:port>', 'test a running server; deletes all its items', parseAddress)
  .option(
    '--only <name>',
    'run only this test, such as getset or memccapable; may be repeated',
    collect,
    [],
  )
  .addOption(new Option('--role <role>', 'test only this process').choices(OWN_ROLES))
  .parse()
const { server, only, role: onlyRole } = command.opts<Flags>()
const testDirectory = resolve(command.args[0] ?? '', 't')
const names = findTests()
const programs = [...RUN.map((file) => perlTest(file, testDirectory)), memccapable].filter(isWanted)
const unknown = names.filter(
  (name) => !RUN.some((file) => file.name === name) && !notRunPattern(name),
)
if (programs.length === 0) command.error(`no runnable test is named ${only.join(' or ')}`)

const workDirectory = mkdtempSync(join(tmpdir(), 'raftcached-suite-'))
writeBuildDirectory(workDirectory, testDirectory)
const ending = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, () => ending.abort())
}
const own = server ? null : new OwnCluster(onlyRole ? [onlyRole] : OWN_ROLES)
const servers: Servers = own ?? new GivenServer(server as Address)
const rows: Row[] = []
try {
  for (const program of programs) rows.push(await runProgram(program))
} catch (error) {
  if (!ending.signal.aborted) throw error
} finally {
  await servers.stop()
}
if (ending.signal.aborted) {
  rmSync(workDirectory, { recursive: true })
  process.exit(ENDED_BY_SIGNAL)
}

print(renderTable(only.length > 0 ? rows : [...rows, ...rowsNotRun()], servers.roles))
const isAllGood = rows.every(({ verdicts }) => [...verdicts.values()].every(isGood))
if (isAllGood) {
  rmSync(workDirectory, { recursive: true })
} else {
  if (own) writeFileSync(join(workDirectory, 'servers.log'), own.log)
  print(renderFailures(rows))
  print(`\ntest output kept in ${workDirectory}`)
}
for (const name of unknown) print(`t/${name}.t: suite.ts does not say whether it is run`)
process.exit(isAllGood && unknown.length === 0 ? 0 : 1)

/** Runs one program against each role. */
async function runProgram(program: Program): Promise<Row> {
  const verdicts = new Map<Role, Verdict>()
  const note = whyNot(program)
  if (note !== null) return { name: program.name, verdicts, note }
  for (const role of servers.roles) {
    const startMs = performance.now()
    const verdict = await runAt(program, role)
    verdicts.set(role, verdict)
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
    const { passed, count } = verdict
    progress(`${program.name} at ${role}: ${passed} of ${count}, ${seconds} s`)
  }
  return { name: program.name, verdicts }
}

async function runAt(program: Program, role: Role): Promise<Verdict> {
  let address = NOWHERE
  try {
    if (!program.startsServers) address = await servers.prepare(role, program)
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error)
    return judge(program.parse([]), { problem, remark: null })
  }
  const outcome = await run(program.command(address), {
    cwd: workDirectory,
    env: { ...program.env(role, address), PATH: `${workDirectory}:${process.env.PATH}` },
    seconds: program.seconds,
    signal: ending.signal,
  })
  ending.signal.throwIfAborted()
  const { problem, remark } = await servers.check()
  const verdict = judge(
    program.parse(outcome.lines),
    { problem: problem ?? outcome.problem, remark },
    { ...program.mayFail, ...(role === 'proxy' && program.mayFailAtProxy) },
  )
  if (!isGood(verdict)) {
    writeFileSync(join(workDirectory, `${program.name}.${role}.txt`), outcome.lines.join('\n'))
  }
  return verdict
}

/** @returns null if the program can run. */
function whyNot({ name, flags = [], startsServers }: Program): string | null {
  if (name !== memccapable.name && !names.includes(name)) return 'these sources have none'
  if (server && startsServers) return 'starts servers itself'
  if (server && flags.length > 0 && only.length === 0) {
    return `wants a server with ${flags.join(' ')}: name it with --only`
  }
  return null
}

/** One row per pattern of skipped files. */
function rowsNotRun(): Row[] {
  return Object.entries(NOT_RUN).flatMap(([pattern, note]) => {
    const count = names.filter((name) => notRunPattern(name) === pattern).length
    if (count === 0) return []
    const name = pattern.includes('*') ? `${pattern} (${count} files)` : pattern
    return [{ name, verdicts: new Map(), note }]
  })
}

function isWanted({ name }: Program): boolean {
  return only.length === 0 || only.includes(name)
}

/** The base names of t/*.t. */
function findTests(): string[] {
  if (!existsSync(join(testDirectory, 'lib', 'MemcachedTest.pm'))) {
    command.error(`${testDirectory} has no lib/MemcachedTest.pm: memcached's sources are needed`)
  }
  const found = readdirSync(testDirectory).filter((file) => file.endsWith('.t'))
  return found.map((file) => file.slice(0, -'.t'.length)).sort()
}

function collect(name: string, before: readonly string[]): string[] {
  return [...before, name.replace(/\.t$/, '')]
}

function parseAddress(text: string): Address {
  const [, host, port] = /^(.+):(\d+)$/.exec(text) ?? []
  if (host && port) return { host, port: Number(port) }
  throw new InvalidArgumentError('HOST:PORT is needed')
}
