/** Builds the .deb from the files of the tarball. */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { gzipSync } from 'node:zlib'
import { VERSION } from '../bin/lib/environment.ts'
import { LICENSES, NODE, pathsIn, writeFile } from './installation.ts'
import { run } from './run.ts'
import type { Runtime } from './runtime.ts'

const MAINTAINER = process.env.DEB_MAINTAINER ?? 'The raftcached authors <raftcached@example.org>'
const DESCRIPTION = `\
durable, replicated key-value store for memcached clients
 raftcached speaks the memcached protocol, and keeps sessions through restarts
 and failures. "raftcached takeover" replaces a running memcached.
 .
 Installing the package starts no service.`

/**
 * @param installation Its files are moved.
 * @param root An unused path, for the package's file system.
 * @returns the path of the package.
 */
export function buildDeb(
  installation: string,
  root: string,
  out: string,
  runtime: Runtime,
): string {
  const architecture = run('dpkg', '--print-architecture').trim()
  const depends = ['adduser', `libc6 (>= ${glibcVersion(installation)})`, ...runtime.dependencies]
  layOut(installation, root)

  const files = pathsIn(root).filter((path) => fs.lstatSync(path).isFile())
  const sums = files.map((path) => {
    return `${createHash('md5').update(fs.readFileSync(path)).digest('hex')}  ${relative(root, path)}\n`
  })
  const control = {
    Package: 'raftcached',
    Version: VERSION,
    Architecture: architecture,
    Maintainer: MAINTAINER,
    'Installed-Size': files.reduce(
      (sum, path) => sum + Math.ceil(fs.statSync(path).size / 1024),
      0,
    ),
    Depends: depends.join(', '),
    // A takeover holds memcached's clients with it.
    Recommends: 'nftables',
    Section: 'database',
    Priority: 'optional',
    Description: DESCRIPTION,
  }
  const fields = Object.entries(control).map(([name, value]) => `${name}: ${value}\n`)
  writeFile(join(root, 'DEBIAN/control'), fields.join(''))
  writeFile(join(root, 'DEBIAN/md5sums'), sums.join(''))
  for (const name of ['postinst', 'prerm', 'postrm', 'triggers']) {
    writeFile(join(root, 'DEBIAN', name), fs.readFileSync(`packaging/debian/${name}`))
    if (name !== 'triggers') fs.chmodSync(join(root, 'DEBIAN', name), 0o755)
  }
  const path = join(out, `raftcached_${VERSION}_${architecture}.deb`)
  run('dpkg-deb', '--root-owner-group', '--build', root, path)
  return path
}

function layOut(installation: string, root: string): void {
  const move = (from: string, to: string): void => {
    fs.mkdirSync(dirname(join(root, to)), { recursive: true })
    fs.renameSync(join(installation, from), join(root, to))
  }
  const read = (name: string) => fs.readFileSync(join(installation, name), 'utf8')
  const compressed = (text: string) => gzipSync(text, { level: 9 })
  const [doc, units] = ['usr/share/doc/raftcached', 'examples/deploy/systemd']

  for (const name of ['bin', 'libexec', 'dist', 'node_modules', 'package.json']) {
    move(name, `usr/lib/raftcached/${name}`)
  }
  fs.mkdirSync(join(root, 'usr/bin'))
  fs.symlinkSync('../lib/raftcached/bin/raftcached', join(root, 'usr/bin/raftcached'))
  // The manual links to the examples, including the units that are moved below.
  fs.cpSync(join(installation, 'examples'), join(root, doc, 'examples'), { recursive: true })
  const generator = 'lib/systemd/system-generators/raftcached-generator'
  move(`${units}/raftcached-generator`, generator)
  fs.chmodSync(join(root, generator), 0o755)
  for (const name of fs.readdirSync(join(installation, units))) {
    const place = name.endsWith('.env') ? 'usr/share/raftcached' : 'lib/systemd/system'
    move(`${units}/${name}`, `${place}/${name}`)
  }
  for (const name of ['bash-completion', 'fish', 'zsh']) move(`share/${name}`, `usr/share/${name}`)
  const pages = fs.readdirSync(installation).filter((name) => name.endsWith('.md'))
  for (const name of [...pages, 'docs']) move(name, `${doc}/${name}`)
  const page = 'share/man/man1/raftcached.1'
  writeFile(join(root, `usr/${page}.gz`), compressed(read(page)))
  // Debian's policy requires this reference, because some npm packages have that license.
  const apache = 'On Debian, the Apache License 2.0 is in /usr/share/common-licenses/Apache-2.0.'
  writeFile(join(root, doc, 'copyright'), `${read('LICENSE')}\n${apache}\n\n${read(LICENSES)}`)
  writeFile(join(root, doc, 'changelog.gz'), compressed(changelog()))
  const overrides = fs.readFileSync('packaging/debian/lintian-overrides')
  writeFile(join(root, 'usr/share/lintian/overrides/raftcached'), overrides)
}

function changelog(): string {
  const date = new Date().toUTCString().replace('GMT', '+0000')
  const entry = '  * See /usr/share/doc/raftcached/CHANGELOG.md.'
  return `raftcached (${VERSION}) stable; urgency=medium\n\n${entry}\n\n -- ${MAINTAINER}  ${date}\n`
}

/** The newest version of the C library whose symbols the programs use. */
function glibcVersion(installation: string): string {
  const programs = pathsIn(installation).filter(
    (path) => path.endsWith('.node') || path.endsWith(NODE),
  )
  const minors = programs.flatMap((path) => {
    return [...fs.readFileSync(path, 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g)].map(([, minor]) =>
      Number(minor),
    )
  })
  return `2.${Math.max(...minors)}`
}
