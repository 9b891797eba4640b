/** A strict TypeScript project that consists of the manual's library examples. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The packages that the examples import besides raftcached. */
export const EXAMPLE_PACKAGES = [
  '@fastify/cookie',
  '@fastify/session',
  'express',
  'express-session',
  'fastify',
  'keyv',
]

const COMPILER_OPTIONS = {
  module: 'nodenext',
  target: 'es2023',
  lib: ['es2023'],
  types: ['node'],
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  noEmit: true,
}

/** @returns the names of the programs' files. */
export function writeLibraryProject(directory: string, programs: readonly string[]): string[] {
  const names = programs.map((code, index) => {
    const name = `example-${index + 1}.mts`
    writeFileSync(join(directory, name), code)
    return name
  })
  const config = { compilerOptions: COMPILER_OPTIONS, files: names }
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(config))
  return names
}
