/** Whether a single server whose whole cache is on disk empties it at a start, as real processes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { prepareStandalone } from '../support/fixtures.ts'
import { freePorts } from '../support/ports.ts'
import { ServiceManager } from '../support/service-manager.ts'
import { TextClient } from '../support/text-client.ts'

/** No restart takes this long, even on a busy machine. */
const PATIENT_MS = 600_000
const IMPATIENT_MS = 1_000

test('the cache stays only while the port stays open, and is not silent for long', async () => {
  const { data } = await prepareStandalone()
  const port = await freePorts(1)
  let manager = await ServiceManager.listen(port)
  onTestFinished(() => manager.close())
  /** @returns the keys that have survived. */
  const start = async (timeoutMs = PATIENT_MS): Promise<string[]> => {
    const options = ['--cache-mode', '--keep', 'session', '--request-timeout', timeoutMs]
    await manager.start(['serve', '--data', data, '--hport', 0, ...options])
    const client = await TextClient.open(port)
    const found = await client.get(['role', 'session'])
    for (const key of ['role', 'session']) await client.set(key, 'v')
    client.close()
    return [...found.keys()]
  }
  await start()
  await manager.stop('SIGTERM')
  expect(await start()).toEqual(['role', 'session'])
  await sleep(IMPATIENT_MS)
  await manager.stop('SIGKILL')
  expect(await start()).toEqual(['role', 'session'])

  await manager.close()
  manager = await ServiceManager.listen(port)
  expect(await start()).toEqual(['session'])
  expect(manager.log).toContain('emptied the cache, because the port of this server was closed')

  await manager.stop('SIGTERM')
  await sleep(IMPATIENT_MS)
  expect(await start(IMPATIENT_MS)).toEqual(['session'])
  expect(manager.log).toContain('emptied the cache, because this server did not answer')
})
