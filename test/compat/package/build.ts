/** Builds the packages with little compression, from the `dist` that the tests use. */
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { buildOnce, buildOrReuse } from '../../support/artifacts.ts'
import { ROOT } from '../../support/root.ts'

/** A package needs a self-contained Node.js, which conda-forge's build is not. */
const NODE = process.env.PACKAGE_NODE ?? process.execPath

export async function buildPackages(
  compressor: 'gzip' | 'none' = 'none',
): Promise<{ deb: string; tarball: string }> {
  const env = {
    ...process.env,
    DPKG_DEB_COMPRESSOR_TYPE: compressor,
    DPKG_DEB_COMPRESSOR_LEVEL: '1',
  }
  const directory = await buildOnce(`packages-${compressor}`, async (out) => {
    const args = [join(ROOT, 'dist-test', 'packaging', 'main.js'), '--out', out, '--node', NODE]
    const { stderr } = await promisify(execFile)(process.execPath, args, { cwd: ROOT, env })
    process.stdout.write(`the package contains ${/Node\.js \d+\.\S+/.exec(stderr)}, from ${NODE}\n`)
  })
  const named = (suffix: string) =>
    join(directory, `${readdirSync(directory).find((name) => name.endsWith(suffix))}`)
  return { deb: named('.deb'), tarball: named('.tar.gz') }
}

/** Builds the .deb of an earlier commit, as COMMIT.deb. */
export async function buildReleasedDeb(commit: string): Promise<string> {
  const script = `mkdir source; git -C "$1" archive $0 | tar -x -C source; cp -a "$1/node_modules" source
    (cd source; npm run build; DPKG_DEB_COMPRESSOR_TYPE=none npm run package); mv source/packages/*.deb $0.deb; rm -r source`
  const env = { ...process.env, PATH: `${dirname(NODE)}:${process.env.PATH}` }
  const directory = await buildOrReuse(`package-${commit}`, (cwd) =>
    promisify(execFile)('bash', ['-ec', script, commit, ROOT], { cwd, env }),
  )
  return join(directory, `${commit}.deb`)
}
