/** The manual's library examples compile in a strict TypeScript project that depends on the package. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { blocksOf } from '../../support/docs/pages.ts'
import { PAGES } from '../../support/docs/transcripts.ts'
import { ROOT } from '../../support/root.ts'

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

/** What the manual promises without an example, and a mistake that the declarations must catch. */
const FURTHER_USES = `
import { connect } from 'raftcached'

await using client = await connect({ servers: ['127.0.0.1:11211'] })
await using lock = await client.lock('lock:report')
const item = await client.gets('greeting', { signal: lock.signal })
// @ts-expect-error The key may be missing.
console.log(item.casUnique)
`

test("the examples compile against the package's declarations", () => {
  const examples = PAGES.flatMap((page) => blocksOf('js', page)).filter((code) =>
    code.includes("from 'raftcached"),
  )
  expect(examples.length).toBeGreaterThanOrEqual(7)

  const project = testDirectory()
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(ROOT, join(project, 'node_modules', 'raftcached'))
  symlinkSync(join(ROOT, 'node_modules', '@types'), join(project, 'node_modules', '@types'))
  writeFileSync(
    join(project, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: COMPILER_OPTIONS }),
  )
  for (const [index, code] of [...examples, FURTHER_USES].entries()) {
    writeFileSync(join(project, `example-${index + 1}.mts`), code)
  }

  const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const { stdout, status } = spawnSync(process.execPath, [compiler], {
    cwd: project,
    encoding: 'utf8',
  })
  expect({ stdout, status }).toEqual({ stdout: '', status: 0 })
})
