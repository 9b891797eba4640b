/** What `serve` and `config` say when a setting does less than the operator expects. */
import { expect, test } from 'vitest'
import { prepareStandalone } from '../support/fixtures.ts'
import { runCli, tryCli } from '../support/run-cli.ts'

test('a start and a command name the prefix that they stop keeping', async () => {
  const served = await prepareStandalone()
  await served.start('--keep', 'a:', '--no-cache-mode')
  expect(served.log).toContain('removes the kept keys too')
  await served.kill()
  await served.start('--keep', 'none')
  expect(served.log).toContain('raftcached config keep --add a:')
  await served.kill()
  await served.start('--keep', 'b:')
  const { stderr } = await runCli('store', ['config', 'keep', 'c:', '--server', served.address])
  expect(stderr).toContain(`raftcached config --server ${served.address} keep --add b:`)
})

test('config does not wait out its timeout if nothing runs', async () => {
  const { address } = await prepareStandalone()
  const { code, stderr } = await tryCli('store', ['config', 'keep', 'a:', '--server', address])
  expect(code).toBe(1)
  expect(stderr).not.toMatch(/waiting|given up/)
})

test('the help of serve describes ten options, and names the others', async () => {
  const { stdout } = await runCli('store', ['serve', '--help'])
  expect(stdout.match(/^ {2}-/gm)).toHaveLength(10)
  expect(stdout).toContain('--tls-cert')
})
