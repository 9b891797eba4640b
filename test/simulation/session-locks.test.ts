/** A stalled disk leaves no PHP session lock behind at one server, and frees no lock that is held. */
import { describe, expect, test } from 'vitest'
import { checkLockReadBack, checkSessionLocks } from './harness/clients/session-locks.ts'
import { configure } from './harness/clusters/configure.ts'
import { startVolatile } from './harness/clusters/volatile-server.ts'

describe.each(['on', 'off'])('with cache mode %s', (mode) => {
  async function started(): ReturnType<typeof startVolatile> {
    const standalone = await startVolatile(1, { requestTimeoutMs: 4_500 })
    await standalone.restart({ isVolatile: false })
    expect(await configure(standalone.cluster, `cache-mode ${mode}`)).toBe(`done ${mode}`)
    return standalone
  }

  test.each([3_000, 10_000, 20_000])(
    'only held locks outlast a stall of %d ms',
    async (stallMs) => {
      const standalone = await started()
      await checkSessionLocks(standalone, standalone.stall, stallMs)
    },
  )

  test('no read returns a lock that is about to be evicted', async () => {
    const standalone = await started()
    await checkLockReadBack(standalone, standalone.stall)
  })
})
