/** The manual's library examples compile in a strict TypeScript project that depends on the package. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { EXAMPLE_PACKAGES, writeLibraryProject } from '../../support/docs/library-project.ts'
import { blocksOf } from '../../support/docs/pages.ts'
import { PAGES } from '../../support/docs/transcripts.ts'
import { ROOT } from '../../support/root.ts'

/** What the manual promises without an example, and a mistake that the declarations must catch. */
const FURTHER_USES = `
import { connect } from 'raftcached'

await using client = await connect({ servers: ['127.0.0.1:11211'] })
await using lock = await client.lock('lock:report')
const item = await client.gets('greeting', { signal: lock.signal })
// @ts-expect-error The key may be missing.
console.log(item.casUnique)

const users = client.json<{ name: string }>()
export const name: string = (await users.getOrSet('user:1', async () => ({ name: 'Ada' }))).name
await users.update('user:1', (user) => user && { name: user.name.trim() })
// @ts-expect-error The value has another type.
await users.set('user:1', 'Ada')
await client.set('bytes', new Uint8Array(1), { expiresAt: undefined })
export const count: bigint = await client.incr('visits', 1, { initial: 1 })
// @ts-expect-error Without initial, the key may be missing.
export const other: bigint = await client.incr('visits', 1, { initial: undefined })
`

test("the examples compile against the package's declarations", () => {
  const examples = PAGES.flatMap((page) => blocksOf('js', page)).filter((code) =>
    code.includes("from 'raftcached"),
  )
  expect(examples.length).toBeGreaterThanOrEqual(7)

  const project = testDirectory()
  mkdirSync(join(project, 'node_modules', '@fastify'), { recursive: true })
  symlinkSync(ROOT, join(project, 'node_modules', 'raftcached'))
  for (const name of ['@types', ...EXAMPLE_PACKAGES]) {
    symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name))
  }
  writeLibraryProject(project, [...examples, FURTHER_USES])

  const compiler = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const { stdout, status } = spawnSync(process.execPath, [compiler], {
    cwd: project,
    encoding: 'utf8',
  })
  expect({ stdout, status }).toEqual({ stdout: '', status: 0 })
})
