/** Finds files that look like tests, but that no suite would run. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SUITES } from '../../suites.ts'

const GENERATED = ['.git', 'node_modules', 'dist', 'data']
const TEST_NAME = /[.-](test|spec)\.[cm]?[jt]sx?$/
/** A test that is registered when its file is loaded. */
const TEST_CALL = /^(test|it|describe|longTest|longDescribe)[.(]/m

/** @returns paths relative to `root`. */
export function orphanedTests(root: string): string[] {
  const directories = Object.values(SUITES).flat()
  return filesIn(root, '').filter((path) => {
    const isInSuite = directories.some((directory) => path.startsWith(`test/${directory}/`))
    if (isInSuite && path.endsWith('.test.ts')) return false
    if (TEST_NAME.test(path)) return true
    return /^test\/.*\.ts$/.test(path) && TEST_CALL.test(readFileSync(join(root, path), 'utf8'))
  })
}

function filesIn(root: string, directory: string): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name)
    if (!entry.isDirectory()) return [path]
    return GENERATED.includes(path) || entry.name === 'node_modules' ? [] : filesIn(root, path)
  })
}
