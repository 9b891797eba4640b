/**
 * npm run check -- guards [PATH...] [--since COMMIT] [--tests PATH...] [--calls] [--jobs COUNT]
 *
 * Lists the guards that no test notices. Stryker, a mutation tester, disables each guard in turn and
 * runs the tests that reach it. It works on a temporary copy of the checkout, and changes no source.
 * Exits with 0 whatever it finds, because some guards only save time.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import type { PartialStrykerOptions } from '@stryker-mutator/api/core'
import { Stryker } from '@stryker-mutator/core'
import { Command } from 'commander'
import { asError } from '../../src/io/io.ts'
import { parseCount } from '../../src/options/values.ts'
import { ROOT } from '../support/root.ts'
import { COMPILER_FLAGS } from '../support/runner/compiler-flags.ts'
import { installMutators } from './mutator.ts'
import { describeCounts } from './report.ts'
import {
  isMutable,
  parseScope,
  relatedTests,
  type Scope,
  scopesOfDiff,
  TEST_DIRECTORIES,
} from './selection.ts'

interface Flags {
  readonly since?: string
  readonly tests?: string[]
  readonly calls?: boolean
  readonly jobs: number
}

const command = new Command('guards')
  .description('Disables each guard in turn, and lists those that no test notices.')
  .argument('[path...]', 'a directory, a file or FILE:FIRST-LAST, in src or bin')
  .option('--since <commit>', 'only the lines that have changed since this commit')
  .option('--tests <path...>', 'run these files or directories instead of the related tests')
  .option('--calls', 'also remove each statement that is a call')
  .option('--jobs <count>', 'number of test processes', parseCount, 1)
  .parse()

try {
  process.chdir(ROOT)
  await main(command.args, command.opts<Flags>())
} catch (error) {
  console.error(`guards: ${asError(error).message}`)
  process.exit(2)
}

async function main(paths: readonly string[], flags: Flags): Promise<void> {
  if (paths.length === 0 && flags.since === undefined)
    throw new Error('give a directory, a file or --since COMMIT; --help lists the options')
  const scopes =
    flags.since === undefined ? paths.flatMap(scopesAt) : changedScopes(flags.since, paths)
  if (scopes.length === 0) return console.log(`No line of src or bin is new since ${flags.since}.`)
  const tests = flags.tests?.flatMap(testsAt) ?? testsRelatedTo(scopes)
  console.error(`Running these tests, at first with all guards:\n  ${tests.join('\n  ')}`)
  await installMutators(flags.calls === true)
  const results = await new Stryker(optionsFor(scopes, tests, flags)).runMutationTest()
  console.log(results.length > 0 ? `\n${describeCounts(results)}` : 'These lines have no guard.')
}

function optionsFor(scopes: Scope[], tests: string[], flags: Flags): PartialStrykerOptions {
  const tempDirName = mkdtempSync(join(tmpdir(), 'guards-'))
  process.on('exit', () => rmSync(tempDirName, { recursive: true, force: true, maxRetries: 3 }))
  return {
    mutate: scopes.map(({ file, lines }) => (lines ? `${file}:${lines.join('-')}` : file)),
    testFiles: tests,
    tempDirName,
    ignorePatterns: ['/data', '/packages', '/profiles'],
    // Stryker would rewrite tsconfig.json with the compiler's API, which TypeScript 7 lacks.
    tsconfigFile: 'none',
    disableTypeChecks: false,
    plugins: ['@stryker-mutator/vitest-runner', join(import.meta.dirname, 'report.ts')],
    testRunner: 'vitest',
    vitest: { configFile: 'test/guards/vitest.config.ts', related: false },
    testRunnerNodeArgs: ['--max-semi-space-size=64', ...COMPILER_FLAGS],
    concurrency: flags.jobs,
    // A busy machine must not pass for an endless loop.
    timeoutFactor: 4,
    timeoutMS: 20_000,
    dryRunTimeoutMinutes: 30,
    reporters: ['guards'],
    logLevel: 'warn' as NonNullable<PartialStrykerOptions['logLevel']>,
  }
}

function filesAt(path: string): string[] {
  if (!existsSync(path)) throw new Error(`${path} does not exist in ${ROOT}`)
  if (!statSync(path).isDirectory()) return [relative('.', path)]
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' })
  return names.map((name) => relative('.', join(path, name))).sort()
}

function scopesAt(path: string): Scope[] {
  const scope = parseScope(path)
  const files = filesAt(scope.file).filter(isMutable)
  if (files.length === 0) throw new Error(`${path} has no module of src or bin that Node.js runs`)
  return files.map((file) => ({ ...scope, file }))
}

/** Includes the changes and the files that are not committed. */
function changedScopes(commit: string, paths: readonly string[]): Scope[] {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 30 })
  try {
    git('rev-parse', '--verify', '--end-of-options', `${commit}^{commit}`)
  } catch {
    throw new Error(`${commit} is not a commit of this repository`)
  }
  const within = ['--', ...(paths.length > 0 ? paths : ['src', 'bin'])]
  for (const path of paths) scopesAt(path) // Git would ignore a mistyped path
  const format = ['--unified=0', '--no-prefix', '--no-color', '--no-ext-diff']
  const untracked = git('ls-files', '--others', '--exclude-standard', ...within).split('\n')
  return [
    ...scopesOfDiff(git('diff', ...format, commit, ...within)),
    ...untracked.filter(isMutable).map((file) => ({ file })),
  ]
}

function testsAt(path: string): string[] {
  const tests = filesAt(path).filter((file) => file.endsWith('.test.ts'))
  if (tests.length === 0) throw new Error(`${path} has no test file`)
  return tests
}

function testsRelatedTo(scopes: readonly Scope[]): string[] {
  const all = TEST_DIRECTORIES.flatMap(testsAt).map((file) => ({
    file,
    text: readFileSync(file, 'utf8'),
  }))
  const tests = relatedTests(
    scopes.map(({ file }) => file),
    all,
  )
  if (tests.length > 0) return tests
  throw new Error('no test imports these modules or is named after them: name some with --tests')
}
