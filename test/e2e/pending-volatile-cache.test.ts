/** `--volatile-cache` on a server that starts with eviction off. */
import { expect, onTestFinished, test } from 'vitest'
import { missingItems, storeItems } from '../support/items.ts'
import { runCli } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'

test('the status says what the next start removes', async () => {
  const served = await TestStandalone.prepare()
  onTestFinished(() => served.stop())
  const run = async (...args: string[]) =>
    (await runCli('store', [...args, '--server', served.address])).stdout
  const flags = ['--volatile-cache', '--keep', 'session:', '--evict', 'page:', '--no-cache-mode']
  const restart = async () => {
    await served.kill('SIGTERM')
    await served.start(...flags)
  }
  // Only a start without the flag allows eviction to be turned off.
  await served.start(...flags)
  await served.kill('SIGTERM')
  await served.start(...flags.slice(1))
  await run('config', 'evict', 'none')
  await restart()
  expect(served.log).toContain('--volatile-cache has no effect')
  const keys = ['session:1', 'page:1']
  await storeItems(served.port, keys)
  expect(await run('status')).toMatch(/^restart +loses nothing/m)

  await run('config', 'evict', 'all')
  expect(await run('status')).toMatch(/^restart +loses the cache/m)
  expect(await served.stats('settings')).not.toHaveProperty('volatile_cache')
  await restart()
  expect(await missingItems(served.port, keys)).toEqual(['page:1'])
  expect(await served.stats('settings')).not.toHaveProperty('volatile_cache_pending')
})
