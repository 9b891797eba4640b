// @ts-check
/**
 * Builds `dist`, which commands may be using meanwhile. So the build is made in a directory of its
 * own, and then each file is renamed into place, the commands last.
 *
 * With `--update`, it builds only if a source has changed, and removes nothing: a running command
 * loads its chunks on demand, and finds those of its own build by the hashes in their names.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { constants } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'

const COMMANDS = ['raftcached', 'store', 'client'].map((name) => `bin/${name}.js`)
const SOURCE_DIRECTORIES = ['bin', 'src']
const SETTINGS = ['build.mjs', 'package*.json', 'tsconfig*.json']
const STEP_COUNT = 3

const isUpdate = process.argv.includes('--update')
/** The last line of each command. */
const stamp = `// Built from the sources ${hashSources()}`

if (isUpdate && COMMANDS.every(isCurrent)) console.error('raftcached: the build is up to date')
else await build()

function hashSources() {
  const sources = SOURCE_DIRECTORIES.flatMap((top) => filesIn(top).map((path) => join(top, path)))
  const hash = createHash('sha256')
  for (const path of [...sources, ...fs.globSync(SETTINGS)].sort()) {
    const bytes = fs.readFileSync(path)
    hash.update(`${path} ${bytes.length}\n`).update(bytes)
  }
  return hash.digest('hex')
}

/** @param {string} command */
function isCurrent(command) {
  const path = join('dist', command)
  return fs.existsSync(path) && fs.readFileSync(path, 'utf8').includes(stamp)
}

async function build() {
  // It is beside `dist`, because the source maps have relative paths.
  const staging = resolve(fs.mkdtempSync('.dist-'))
  process.on('exit', () => fs.rmSync(staging, { recursive: true, force: true }))
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP'])) {
    process.on(signal, () => process.exit(128 + constants.signals[signal]))
  }

  announce(1, 'compiling the server and the client')
  compile('tsconfig.build.json', staging)
  announce(2, 'compiling the web page')
  compile('src/page', join(staging, 'page'))
  fs.cpSync('src/page/static', join(staging, 'page'), { recursive: true })
  announce(3, 'bundling the commands')
  await bundle(staging)
  install(staging)
}

/**
 * @param {number} step
 * @param {string} text
 */
function announce(step, text) {
  console.error(`raftcached: building (${step}/${STEP_COUNT}): ${text}`)
}

/**
 * Exits if the compiler fails.
 * @param {string} project
 * @param {string} directory
 */
function compile(project, directory) {
  const args = ['node_modules/typescript/bin/tsc', '--project', project, '--outDir', directory]
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}

/**
 * A bundled command starts in half the time. Its chunks go into bin/lib, because modules of that
 * directory locate other files relative to their own path.
 * @param {string} directory
 */
async function bundle(directory) {
  const rolldown = await import('rolldown')
  await rolldown.build({
    cwd: directory,
    input: COMMANDS.map((command) => join(directory, command)),
    platform: 'node',
    external: (name, importer) => importer !== undefined && /^[^./]/.test(name),
    output: { dir: 'bin', chunkFileNames: 'lib/bundle-[name]-[hash].js' },
  })
  for (const command of COMMANDS) {
    fs.appendFileSync(join(directory, command), `${stamp}\n`)
    fs.chmodSync(join(directory, command), 0o755)
  }
}

/** @param {string} staging */
function install(staging) {
  const built = new Set(filesIn(staging))
  for (const path of [...built.difference(new Set(COMMANDS)), ...COMMANDS]) {
    fs.mkdirSync(dirname(join('dist', path)), { recursive: true })
    fs.renameSync(join(staging, path), join('dist', path))
  }
  if (isUpdate) return
  for (const path of filesIn('dist')) if (!built.has(path)) fs.rmSync(join('dist', path))
}

/**
 * @param {string} directory
 * @returns {string[]} Paths relative to the directory.
 */
function filesIn(directory) {
  return fs
    .readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(directory, join(parentPath, name)))
}
