/** Builds an earlier release from the git history, with this checkout's dependencies. */
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { buildOnce } from '../../support/artifacts.ts'
import { ROOT, run } from './files.ts'

const SOURCES = ['bin', 'src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']

/** The only release beside which this version runs. */
export const PREVIOUS_RELEASE = '40a1296'
/** The release before that, which this version refuses. */
export const REFUSED_RELEASE = '9317801'

/** @returns the directory of the build, or the one that the variable `RELEASE` names. */
export async function buildRelease(commit: string): Promise<string> {
  if (process.env.RELEASE) return process.env.RELEASE
  return buildOnce(`release-${commit}`, async (directory) => {
    const archive = join(directory, 'source.tar')
    await run('git', ['archive', '--output', archive, commit, ...SOURCES], { cwd: ROOT }).catch(
      (cause: unknown) => {
        const advice = 'run `git fetch --unshallow`, or set RELEASE to a build of it'
        throw new Error(`cannot read release ${commit} from git: ${advice}`, { cause })
      },
    )
    await run('tar', ['-xf', archive, '-C', directory])
    symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
    // Its types were checked against the dependencies of its own time.
    const flags = ['--noCheck', '--declaration', 'false']
    const tsc = join(ROOT, 'node_modules', '.bin', 'tsc')
    await run(tsc, ['-p', join(directory, 'tsconfig.build.json'), ...flags])
  })
}
