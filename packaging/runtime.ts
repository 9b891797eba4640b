/** Examines the Node.js that a package will contain, or depend on. */
import fs from 'node:fs'
import { basename, join } from 'node:path'
import { run } from './run.ts'

export interface Runtime {
  readonly path: string
  readonly version: string
  /** False for a distribution's Node.js, which the .deb depends on instead. */
  readonly isIncluded: boolean
  /** Empty unless the runtime is included. */
  readonly license: string
  /** The Debian packages that the runtime needs, apart from the C library. */
  readonly dependencies: readonly string[]
}

const SYSTEM_NODE = '/usr/bin/node'
const ADVICE = 'pass --node with a build of Node.js from nodejs.org'
const C_LIBRARY = /^(lib(c|dl|m|pthread|rt)|ld-linux.*)\.so\./
const PACKAGES: Readonly<Record<string, string>> = {
  'libatomic.so.1': 'libatomic1',
  'libgcc_s.so.1': 'libgcc-s1',
  'libstdc++.so.6': 'libstdc++6',
}

/** @throws Error unless the program is a self-contained Node.js for this architecture, or the distribution's. */
export function examineRuntime(given: string): Runtime {
  if (!fs.statSync(given, { throwIfNoEntry: false })?.isFile()) {
    throw new Error(`${given} is not a file: ${ADVICE}, as in --node DIRECTORY/bin/node`)
  }
  const path = fs.realpathSync(given)
  const version = versionOf(path)
  const libraries = run('ldd', path)
  if (isOfDistribution(path, libraries)) {
    return { path, version, isIncluded: false, license: '', dependencies: ['nodejs (>= 20.19)'] }
  }
  const dependencies = dependenciesIn(path, libraries)
  const places = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/node/LICENSE']
  const license = places.map((place) => join(path, '..', '..', place)).find(fs.existsSync)
  if (license === undefined) throw new Error(`${path} comes without its LICENSE file: ${ADVICE}`)
  return {
    path,
    version,
    isIncluded: true,
    dependencies,
    license: fs.readFileSync(license, 'utf8'),
  }
}

function versionOf(path: string): string {
  let output: string
  try {
    output = run(path, '--print', 'process.arch + " " + process.versions.node')
  } catch (error) {
    throw new Error(`${path} does not run as Node.js: ${ADVICE}\n${(error as Error).message}`)
  }
  const [architecture, version = ''] = output.trim().split(' ')
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if (architecture === process.arch && (major > 20 || (major === 20 && minor >= 19))) return version
  throw new Error(`${path} is not Node.js 20.19 or later for ${process.arch}: ${ADVICE}`)
}

/** @param libraries The output of `ldd`. */
function namesIn(libraries: string): string[] {
  return [...libraries.matchAll(/^\s*(\S+) =>/gm)]
    .map(([, name = '']) => basename(name))
    .filter((name) => !C_LIBRARY.test(name))
}

/** A distribution links Node.js against its own libraries, so the program cannot be copied. */
export function isOfDistribution(path: string, libraries: string): boolean {
  return path === SYSTEM_NODE && namesIn(libraries).some((name) => PACKAGES[name] === undefined)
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

/**
 * An even version is supported until the April three years after its release, and an odd version until the
 * next May. Versions after 26 follow another schedule.
 */
export function supportWarning(version: string, now: Date): string | null {
  const major = Number.parseInt(version, 10)
  const [year, month] = major % 2 === 0 ? [2016 + major / 2, 4] : [2014 + (major - 1) / 2, 5]
  if (major > 26 || now.getTime() < Date.UTC(year, month)) return null
  const end = `${month === 4 ? 'April' : 'May'} ${year}`
  return `Node.js ${major} has had no security fixes since ${end}: for a release, pass --node with a supported version`
}
