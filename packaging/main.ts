/** `npm run package` builds a tarball and a .deb that contain Node.js, or a .deb that depends on `nodejs`. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { VERSION } from '../bin/lib/environment.ts'
import { buildDeb } from './deb.ts'
import { assemble } from './installation.ts'
import { run } from './run.ts'
import { examineRuntime, supportWarning } from './runtime.ts'

const program = new Command('npm run package --')
  .description(
    "Builds a tarball and a .deb that contain Node.js. With a distribution's Node.js, builds only a .deb, which depends on nodejs.",
  )
  .option('--out <dir>', 'where to put the files', 'packages')
  .option('--node <path>', 'the Node.js to include', process.execPath)
  .parse()
const flags = program.opts<{ out: string; node: string }>()
const out = resolve(flags.out)
if (process.platform !== 'linux') program.error('packages are for Linux, and must be built there')

process.umask(0o022)
const directory = mkdtempSync(join(tmpdir(), 'raftcached-package-'))
try {
  const runtime = examineRuntime(flags.node)
  // A distribution supplies its own security fixes.
  const warning = runtime.isIncluded && supportWarning(runtime.version, new Date())
  if (warning) console.error(`warning: ${warning}`)
  mkdirSync(out, { recursive: true })
  const name = `raftcached-${VERSION}-linux-${process.arch}`
  console.error(
    `collecting raftcached ${VERSION} ${runtime.isIncluded ? 'and' : 'for'} Node.js ${runtime.version}`,
  )
  await assemble(join(directory, name), runtime)

  if (runtime.isIncluded) {
    console.error('compressing the tarball')
    const tarball = join(out, `${name}.tar.gz`)
    run('tar', '--owner=0', '--group=0', '--sort=name', '-czf', tarball, '-C', directory, name)
    console.log(tarball)
  } else {
    console.error(
      "the .deb will use this distribution's nodejs package; for a tarball, pass --node with a build from nodejs.org",
    )
  }

  console.error('compressing the .deb')
  console.log(buildDeb(join(directory, name), join(directory, 'deb'), out, runtime))
} catch (error) {
  console.error(`npm run package: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
