/** `npm run package` builds a tarball and a .deb that contain the Node.js that runs it. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { VERSION } from '../bin/lib/environment.ts'
import { buildDeb } from './deb.ts'
import { assemble, run } from './installation.ts'

const program = new Command('npm run package --')
  .description('Builds a tarball and a .deb for this architecture, with this Node.js.')
  .option('--out <dir>', 'where to put the files', 'packages')
  .parse()
const out = resolve(program.opts<{ out: string }>().out)
if (process.platform !== 'linux') program.error('packages are for Linux, and must be built there')

process.umask(0o022)
const directory = mkdtempSync(join(tmpdir(), 'raftcached-package-'))
try {
  mkdirSync(out, { recursive: true })
  const name = `raftcached-${VERSION}-linux-${process.arch}`
  console.error(`collecting raftcached ${VERSION} and Node.js ${process.versions.node}`)
  await assemble(join(directory, name))

  console.error('compressing the tarball')
  const tarball = join(out, `${name}.tar.gz`)
  run('tar', '--owner=0', '--group=0', '--sort=name', '-czf', tarball, '-C', directory, name)
  console.log(tarball)

  console.error('compressing the .deb')
  console.log(buildDeb(join(directory, name), join(directory, 'deb'), out))
} catch (error) {
  console.error(`npm run package: ${(error as Error).message}`)
  process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
