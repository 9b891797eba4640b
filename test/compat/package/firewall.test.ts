/** The hold of memcached's clients, with the real nftables in a network namespace of its own. */
import { execFile, spawnSync } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const MAIN = new URL('./late-reply.ts', import.meta.url).pathname
const withNft = test.skipIf(spawnSync('unshare', ['--net', 'nft', 'list', 'ruleset']).status !== 0)

async function lateReply(phase: string) {
  const script = 'ip link set lo up && exec "$@"'
  const args = ['--net', 'sh', '-c', script, 'sh', process.execPath, MAIN, phase]
  return JSON.parse((await promisify(execFile)('unshare', args)).stdout)
}

withNft('a late reply arrives, and calls the switch off', async () => {
  expect(await lateReply('held')).toEqual({ maySwitch: false, received: 'DELETED' })
})

withNft('a reply never arrives once the switch is certain', async () => {
  expect(await lateReply('final')).toEqual({ maySwitch: true, received: '' })
})

withNft('a hold that has expired calls the switch off', async () => {
  expect(await lateReply('expired')).toMatchObject({ maySwitch: false })
})

withNft('a busy client does not end the hold', async () => {
  expect(await lateReply('busy')).toEqual({ maySwitch: true, received: '' })
})
