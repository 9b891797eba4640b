/** Examines the Node.js that a package will contain. */
import fs from 'node:fs'
import { basename, join } from 'node:path'
import { run } from './run.ts'

export interface Runtime {
  readonly path: string
  readonly version: string
  /** null if this Node.js was installed without that file. */
  readonly license: string | null
  /** The Debian packages that the runtime needs, apart from the C library. */
  readonly dependencies: readonly string[]
}

const ADVICE = 'pass --node with a build of Node.js from nodejs.org'
const C_LIBRARY = /^(lib(c|dl|m|pthread|rt)|ld-linux.*)\.so\./
const PACKAGES: Readonly<Record<string, string>> = {
  'libatomic.so.1': 'libatomic1',
  'libgcc_s.so.1': 'libgcc-s1',
  'libstdc++.so.6': 'libstdc++6',
}

/** @throws Error unless the program is a self-contained Node.js for this architecture. */
export function examineRuntime(given: string): Runtime {
  if (!fs.statSync(given, { throwIfNoEntry: false })?.isFile()) {
    throw new Error(`${given} is not a file: ${ADVICE}, as in --node DIRECTORY/bin/node`)
  }
  const path = fs.realpathSync(given)
  const version = versionOf(path)
  const dependencies = dependenciesIn(path, run('ldd', path))
  const places = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/node/LICENSE']
  const license = places.map((place) => join(path, '..', '..', place)).find(fs.existsSync)
  return { path, version, dependencies, license: license ? fs.readFileSync(license, 'utf8') : null }
}

/** Whoever passes a package on must include the text. */
export function assertLicensed({ path, license }: Runtime): void {
  if (license === null) throw new Error(`${path} comes without its LICENSE file: ${ADVICE}`)
}

export function licenseOf({ version, license }: Runtime): string {
  return license ?? `See https://github.com/nodejs/node/blob/v${version}/LICENSE\n`
}

function versionOf(path: string): string {
  let output: string
  try {
    output = run(path, '--print', 'process.arch + " " + process.versions.node')
  } catch (error) {
    throw new Error(`${path} does not run as Node.js: ${ADVICE}\n${(error as Error).message}`)
  }
  const [architecture, version = ''] = output.trim().split(' ')
  if (architecture === process.arch && Number.parseInt(version, 10) >= 26) return version
  throw new Error(`${path} is not Node.js 26 or later for ${process.arch}: ${ADVICE}`)
}

/** @param libraries The output of `ldd`. */
function namesIn(libraries: string): string[] {
  return [...libraries.matchAll(/^\s*(\S+) =>/gm)]
    .map(([, name = '']) => basename(name))
    .filter((name) => !C_LIBRARY.test(name))
}

export function dependenciesIn(path: string, libraries: string): string[] {
  const names = namesIn(libraries)
  const foreign = names.filter((name) => PACKAGES[name] === undefined)
  if (foreign.length > 0) {
    throw new Error(
      `${path} depends on this machine's libraries (${foreign.join(', ')}): ${ADVICE}`,
    )
  }
  return names.flatMap((name) => PACKAGES[name] ?? []).sort()
}

/** Node.js 26 is supported until April 2029. Later versions follow another schedule. */
export function supportWarning(version: string, now: Date): string | null {
  if (Number.parseInt(version, 10) > 26 || now.getTime() < Date.UTC(2029, 4)) return null
  return 'Node.js 26 has had no security fixes since April 2029: for a release, pass --node with a supported version'
}
