/** `npm run package` builds a tarball and a .deb that contain Node.js. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { VERSION } from '../bin/lib/environment.ts'
import { buildDeb } from './deb.ts'
import { assemble } from './installation.ts'
import { run } from './run.ts'
import { assertLicensed, examineRuntime, supportWarning } from './runtime.ts'

const program = new Command('npm run package --')
  .description('Builds a tarball and a .deb that contain Node.js.')
  .option('--out <dir>', 'where to put the files', 'packages')
  .option('--node <path>', 'the Node.js to include', process.execPath)
  .option('--release', 'fail unless the packages may be published')
  .parse()
const flags = program.opts<{ out: string; node: string; release?: boolean }>()
const out = resolve(flags.out)
if (process.platform !== 'linux') program.error('packages are for Linux, and must be built there')

process.umask(0o022)
const directory = mkdtempSync(join(tmpdir(), 'raftcached-package-'))
try {
  const runtime = examineRuntime(flags.node)
  if (flags.release) assertLicensed(runtime)
  const warning = supportWarning(runtime.version, new Date())
  if (warning) console.error(`warning: ${warning}`)
  mkdirSync(out, { recursive: true })
  const name = `raftcached-${VERSION}-linux-${process.arch}`
  console.error(`collecting raftcached ${VERSION} and Node.js ${runtime.version}`)
  await assemble(join(directory, name), runtime)

  console.error('compressing the tarball')
  const tarball = join(out, `${name}.tar.gz`)
  run('tar', '--owner=0', '--group=0', '--sort=name', '-czf', tarball, '-C', directory, name)
  console.log(tarball)

  console.error('compressing the .deb')
  console.log(buildDeb(join(directory, name), join(directory, 'deb'), out, runtime))
} catch (error) {
  console.error(`npm run package: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
