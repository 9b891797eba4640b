/** Builds an earlier release from the git history, with this checkout's dependencies. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, run } from './files.ts'

/** Inside the checkout, so that a build finds `node_modules`. Git ignores it. */
const CACHE = join(ROOT, 'dist-test', 'releases')
const SOURCES = ['bin', 'src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']

/** @returns the directory of the build, or the one that the variable `RELEASE` names. */
export async function buildRelease(commit: string): Promise<string> {
  if (process.env.RELEASE) return process.env.RELEASE
  const directory = join(CACHE, commit)
  if (existsSync(directory)) return directory
  mkdirSync(CACHE, { recursive: true })
  const partial = mkdtempSync(`${directory}-`)
  try {
    const archive = join(partial, 'source.tar')
    await run('git', ['archive', '--output', archive, commit, ...SOURCES], { cwd: ROOT }).catch(
      (cause: unknown) => {
        const advice = 'run `git fetch --unshallow`, or set RELEASE to a build of it'
        throw new Error(`cannot read release ${commit} from git: ${advice}`, { cause })
      },
    )
    await run('tar', ['-xf', archive, '-C', partial])
    // Its types were checked against the dependencies of its own time.
    const flags = ['--noCheck', '--declaration', 'false']
    const tsc = join(ROOT, 'node_modules', '.bin', 'tsc')
    await run(tsc, ['-p', join(partial, 'tsconfig.build.json'), ...flags])
    renameSync(partial, directory)
  } finally {
    rmSync(partial, { recursive: true, force: true })
  }
  return directory
}
