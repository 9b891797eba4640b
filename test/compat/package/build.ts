/** Builds the packages with little compression, from the `dist` that the tests use. */
import { cpSync, readdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buildOnce, buildOrReuse } from '../../support/artifacts.ts'
import { ROOT } from '../../support/root.ts'
import { execute } from './debian.ts'

/** The commit of the release from which a package is upgraded while it runs. */
export const PREVIOUS_RELEASE = '40a1296'

export const NODE_LICENSE = 'The text of the LICENSE file beside the packaged Node.js'

/**
 * Lays out a self-contained Node.js as nodejs.org does, because some installations omit the license.
 * @returns the path of the program.
 */
async function nodeToPackage(): Promise<string> {
  const directory = await buildOnce('node', async (prefix) => {
    const program = process.env.PACKAGE_NODE ?? process.execPath
    cpSync(program, join(prefix, 'bin', 'node'), { dereference: true })
    writeFileSync(join(prefix, 'LICENSE'), NODE_LICENSE)
  })
  return join(directory, 'bin', 'node')
}

export async function buildPackages(
  compressor: 'gzip' | 'none' = 'none',
): Promise<{ deb: string; tarball: string }> {
  const env = {
    ...process.env,
    DPKG_DEB_COMPRESSOR_TYPE: compressor,
    DPKG_DEB_COMPRESSOR_LEVEL: '1',
  }
  const directory = await buildOnce(`packages-${compressor}`, async (out) => {
    const node = await nodeToPackage()
    const args = [join(ROOT, 'packaging', 'main.ts'), '--out', out, '--node', node]
    const { stderr } = await execute(process.execPath, args, { cwd: ROOT, env })
    process.stdout.write(`the package contains ${/Node\.js \d+\.\S+/.exec(stderr)}\n`)
  })
  const named = (suffix: string) =>
    join(directory, `${readdirSync(directory).find((name) => name.endsWith(suffix))}`)
  return { deb: named('.deb'), tarball: named('.tar.gz') }
}

/** Extracts and builds an earlier commit, with the dependencies of its own lock file. */
async function checkOutRelease(commit: string, directory: string): Promise<void> {
  const script = 'mkdir "$2"; git -C "$1" archive $0 | tar -x -C "$2"; cd "$2"; npm ci'
  await execute('bash', ['-ec', script, commit, ROOT, directory])
}

/** Builds the .deb of an earlier commit, as COMMIT.deb. */
export async function buildReleasedDeb(commit: string): Promise<string> {
  const script = `(cd source; DPKG_DEB_COMPRESSOR_TYPE=none npm run package)
    mv source/packages/*.deb $0.deb; rm -r source`
  const directory = await buildOrReuse(`package-${commit}`, async (cwd) => {
    await checkOutRelease(commit, join(cwd, 'source'))
    // The first releases can package only the Node.js that runs the build.
    const env = { ...process.env, PATH: `${dirname(await nodeToPackage())}:${process.env.PATH}` }
    await execute('bash', ['-ec', script, commit], { cwd, env })
  })
  return join(directory, `${commit}.deb`)
}
