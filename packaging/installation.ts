/** Collects the files of an installation, in the layout of the tarball. */
import fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { manualPage } from './manual-page.ts'
import { run } from './run.ts'
import { licenseOf, type Runtime } from './runtime.ts'

export const NODE = 'libexec/node'
export const LICENSES = 'THIRD-PARTY-LICENSES'

export function writeFile(path: string, content: string | Buffer): void {
  fs.mkdirSync(dirname(path), { recursive: true })
  fs.writeFileSync(path, content)
}

/** The paths of all files and directories below `root`. */
export function pathsIn(root: string): string[] {
  const names = fs.readdirSync(root, { recursive: true, encoding: 'utf8' })
  return names.sort().map((name) => join(root, name))
}

export async function assemble(root: string, runtime: Runtime): Promise<void> {
  unpackNpmPackage(root)
  const licenses = moduleLicenses(root)
  licenses.unshift([`Node.js ${runtime.version}`, licenseOf(runtime)])
  writeFile(join(root, LICENSES), licenses.map(([name, text]) => `${name}\n\n${text}`).join('\n\n'))

  const command = join(root, 'bin', 'raftcached')
  for (const path of pathsIn(root)) fs.chmodSync(path, fs.statSync(path).isFile() ? 0o644 : 0o755)
  copyProgram(runtime.path, join(root, NODE))
  copyProgram('packaging/raftcached', command)

  writeFile(join(root, 'share/man/man1/raftcached.1'), await manualPage())
  // A shell loads these files for `raftcached`, and other programs may have the other two names.
  const script = (shell: string) =>
    run(command, 'completion', shell).replace(/^(complete -F|compdef) \S+ (store|client)\n/gm, '')
  writeFile(join(root, 'share/bash-completion/completions/raftcached'), script('bash'))
  writeFile(join(root, 'share/fish/vendor_completions.d/raftcached.fish'), script('fish'))
  const zsh = `#compdef raftcached\n${script('zsh')}_raftcached_complete "$@"\n`
  writeFile(join(root, 'share/zsh/vendor-completions/_raftcached'), zsh)
}

function copyProgram(from: string, to: string): void {
  fs.cpSync(from, to)
  fs.chmodSync(to, 0o755)
}

function unpackNpmPackage(root: string): void {
  fs.mkdirSync(root)
  const name = run('npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', root)
  const archive = join(root, name.trim().split('\n').at(-1) ?? '')
  run('tar', '-xzf', archive, '-C', root, '--strip-components=1')
  fs.rmSync(archive)
  for (const path of pathsIn(join(root, 'node_modules'))) {
    const name = basename(path)
    const isForeign = basename(dirname(path)) === 'prebuilds' && name !== `linux-${process.arch}`
    const isUnused = /^\.|\.bare$|^(tests?|benchmarks?|examples?|docs|coverage)$/.test(name)
    if (isForeign || isUnused) fs.rmSync(path, { recursive: true, force: true })
  }
}

function moduleLicenses(root: string): [name: string, text: string][] {
  const isManifest = (path: string) => /node_modules\/(@[^/]+\/)?[^/]+\/package\.json$/.test(path)
  return pathsIn(join(root, 'node_modules'))
    .filter(isManifest)
    .map((manifest) => {
      const { name, version, license } = JSON.parse(fs.readFileSync(manifest, 'utf8'))
      const files = fs
        .readdirSync(dirname(manifest))
        .filter((file) => /^(licen[cs]e|notice)/i.test(file))
      const texts = files.map((file) => fs.readFileSync(join(dirname(manifest), file), 'utf8'))
      return [`${name} ${version} (${license})`, texts.join('\n')]
    })
}
