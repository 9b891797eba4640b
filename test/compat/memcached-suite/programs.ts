/**
 * Commands for memcached's Perl tests and for memccapable.
 *
 * The Perl tests expect a build directory, and T_MEMD_USE_DAEMON points them to a running server.
 * Their fake memcached-debug runs launcher.ts. Its help is only the text from suite.ts, so that
 * they skip optional features.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseMemccapable } from './memccapable.ts'
import type { Address, Role } from './servers.ts'
import { RUN, type TestFile } from './suite.ts'
import { parseTap, type TestResult } from './tap.ts'

export interface Program extends Omit<TestFile, 'env'> {
  readonly command: (at: Address) => readonly string[]
  readonly env: (role: Role, at: Address) => Readonly<Record<string, string>>
  readonly seconds: number
  readonly parse: (lines: readonly string[]) => TestResult
}

const SECONDS = 30

export const memccapable: Program = {
  name: 'memccapable',
  seconds: SECONDS,
  command: ({ host, port }) => ['memccapable', '-h', host, '-p', String(port), '-v'],
  env: () => ({}),
  parse: parseMemccapable,
}

export function perlTest(file: TestFile, testDirectory: string): Program {
  const path = file.without ? `./${file.name}.t` : join(testDirectory, `${file.name}.t`)
  const includes = [join(testDirectory, 'lib'), import.meta.dirname].map((name) => `-I${name}`)
  return {
    seconds: SECONDS,
    ...file,
    flags: (file.flags ?? []).map((flag) =>
      flag.replace('{t}', testDirectory).replace('{here}', import.meta.dirname),
    ),
    command: () => ['perl', ...includes, '-MAdapted', path],
    env: (role, { host, port }): Record<string, string> => ({
      MEMCACHED_HELP: file.help ?? '',
      ...file.env,
      ...(file.startsServers ? { TESTED_ROLE: role } : { T_MEMD_USE_DAEMON: `${host}:${port}` }),
    }),
    parse: parseTap,
  }
}

/** Also writes copies of the tests that have a `without` passage removed. */
export function writeBuildDirectory(directory: string, testDirectory: string): void {
  const launcher = `'${process.execPath}' '${join(import.meta.dirname, 'launcher.ts')}'`
  const commands = {
    'memcached-debug': `[ "$1" = -h ] && exec echo "$MEMCACHED_HELP"\nexec ${launcher} "$@"`,
    // Users come from the server's auth file.
    saslpasswd2: 'cat >/dev/null',
    // Its first argument is a time limit.
    timedrun: 'shift\nexec "$@"',
  }
  for (const [name, script] of Object.entries(commands)) {
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  }
  for (const { name, without } of RUN) {
    const path = join(testDirectory, `${name}.t`)
    if (without === undefined || !existsSync(path)) continue
    const text = readFileSync(path, 'utf8')
    if (!text.includes(without)) throw new Error(`${path} does not have: ${without}`)
    writeFileSync(join(directory, `${name}.t`), text.replace(without, ''))
  }
}
