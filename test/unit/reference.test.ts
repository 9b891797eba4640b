/** Keeps the reference pages in step with the code. `npm run docs -- reference` rewrites the generated ones. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { clientProgram } from '../../bin/client/program.ts'
import { storeProgram } from '../../bin/store/program.ts'
import { PROBLEMS } from '../../src/admin/problems.ts'
import { cliPage } from '../support/docs/cli-page.ts'
import { withClientSettings } from '../support/docs/client-guide.ts'
import { metricsPage } from '../support/docs/metrics-page.ts'
import { statusPage } from '../support/docs/status-page.ts'
import { ROOT } from '../support/root.ts'

const REFERENCE = join(ROOT, 'docs', 'reference')
const HINT = 'run `npm run docs -- reference`'

test('commands.md is current', async () => {
  const page = cliPage(await storeProgram(), clientProgram())
  await expect(page, HINT).toMatchFileSnapshot(join(REFERENCE, 'commands.md'))
})

test('metrics.md is current, and lists every metric that the source names', async () => {
  const page = await metricsPage()
  const read = (name: string) => readFileSync(join(ROOT, 'src', 'http', name), 'utf8')
  const source = read('metrics.ts') + read('proxy.ts')
  const names = (text: string) => new Set(text.match(/raftcached_\w+/g))
  expect(names(page)).toEqual(names(source))
  await expect(page, HINT).toMatchFileSnapshot(join(REFERENCE, 'metrics.md'))
})

test('the client settings in connect-a-client.md are current', async () => {
  const path = join(ROOT, 'docs', 'guides', 'connect-a-client.md')
  await expect(withClientSettings(readFileSync(path, 'utf8')), HINT).toMatchFileSnapshot(path)
})

test('status.md is current, and lists every problem', async () => {
  const page = statusPage()
  for (const code of Object.keys(PROBLEMS)) expect(page).toContain(`\n| \`${code}\` |`)
  await expect(page, HINT).toMatchFileSnapshot(join(REFERENCE, 'status.md'))
})
