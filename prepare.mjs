// @ts-check
/**
 * Installs and builds what is missing, so that each of these works alone in a fresh clone:
 *
 * - `node prepare.mjs start` and `node prepare.mjs test`, before `npm start` and `npm test`;
 * - `node prepare.mjs package`, before `npm run package`;
 * - `node prepare.mjs`, which npm runs after an installation and before it packs the package.
 */
import { execSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'

const { dependencies = {}, devDependencies } = readJson('package.json')
const [purpose] = process.argv.slice(2)

// A global installation passes its settings on to this script, but the build's tools go into the clone.
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => {
    return !/^npm_config_(global|location|prefix|install_links)$/i.test(name)
  }),
)

/** @param {string} path */
function readJson(path) {
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {}
}

/** @param {string} command */
function run(command) {
  try {
    execSync(command, { stdio: 'inherit', env })
  } catch {
    console.error(`raftcached: \`${command}\` failed; fix the error above and try again`)
    process.exit(1)
  }
}

/** @param {Record<string, string>} packages */
function areInstalled(packages) {
  return Object.keys(packages).every((name) => existsSync(`node_modules/${name}/package.json`))
}

/** After `git pull`, the lock file may name other versions than those that are installed. */
function hasOutdatedPackages() {
  const { packages = {} } = readJson('package-lock.json')
  return Object.keys({ ...dependencies, ...devDependencies }).some((name) => {
    // The lock file omits the `v` that some packages put before their version.
    const installed = readJson(`node_modules/${name}/package.json`).version?.replace(/^v/, '')
    const locked = packages[`node_modules/${name}`]?.version
    return installed !== undefined && locked !== undefined && installed !== locked
  })
}

/** The compiler's binary is an optional dependency, so `--omit=optional` leaves it out. */
function canBuild() {
  if (!areInstalled({ ...dependencies, ...devDependencies })) return false
  try {
    execSync('node node_modules/typescript/bin/tsc --version', { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

if (purpose !== undefined && process.platform === 'win32') {
  console.error('raftcached does not run on Windows: use WSL (wsl --install), and run it there')
  process.exit(1)
}

if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(
    `raftcached needs Node.js 26 or later, but ${process.execPath} is ${process.versions.node}: upgrade Node.js, or install raftcached's .deb or tarball, which include it.`,
  )
  process.exit(1)
}

const isBuilt = areInstalled(dependencies) && existsSync('dist/bin/store.js')

// The first `npx` in a clone runs this script silently, perhaps beside servers that use the build.
if (isBuilt && process.env.npm_command === 'exec') process.exit(0)

// An update leaves files of earlier builds in `dist`, which must not get into a package.
const isUpdate = purpose === 'start' || purpose === 'test'
const build = `npm run build --silent${isUpdate ? ' -- --update' : ''}`

const isOutdated = hasOutdatedPackages()
if (!isOutdated && canBuild()) {
  run(build)
} else if (isOutdated || purpose !== 'start' || !isBuilt) {
  console.error('raftcached: installing dependencies')
  run('npm ci --ignore-scripts --include=dev --include=optional --no-audit --no-fund')
  run(build)
  // Removes what the running installation was told to omit, such as by NODE_ENV=production.
  if (purpose === undefined) run('npm prune --ignore-scripts')
}
