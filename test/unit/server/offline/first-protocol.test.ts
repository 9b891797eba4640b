/** The protocol that a new group begins with. The tests of restore and recover check theirs. */
import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { OLDEST_PEER_PROTOCOL, SINCE } from '../../../../src/protocol/cluster/versions.ts'
import { loadIdentity } from '../../../../src/server/log/identity.ts'
import { recoverLost } from '../../../../src/server/offline/recover-lost.ts'
import { createCluster } from '../../../../src/server/replica/open.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'

const SILENT = { info: () => {}, warn: () => {}, error: () => {} }
const directory = 'data'
const address = { cip: 'h', cport: 7001, sip: 'h', sport: 6001 }

function found(io: Io, keepId: string[] = []) {
  const startOptions = { evicts: true, evict: ['all'], keepId }
  return createCluster({
    io,
    directory,
    self: { ...address, id: 'a' },
    clusterId: 'c',
    startOptions,
  })
}

const LOST = { group: 'c-1', count: 2, isSingle: false }

test.each<[string, (io: Io) => Promise<unknown>, number]>([
  ['a new cluster', found, OLDEST_PEER_PROTOCOL],
  ['a new cluster with a new form', (io) => found(io, ['{uuid}']), SINCE.variableForms],
  ['a lost shard', (io) => recoverLost(io, LOST, { directory, address }), OLDEST_PEER_PROTOCOL],
])('%s needs no upgrade of its first configuration', async (_, begin, protocol) => {
  const random = { float: () => 0, hex: (byteCount: number) => 'b0'.repeat(byteCount) }
  const io = { ...offlineIo(await emptyDisk(directory), Date.UTC(2027, 0, 1)), random }
  await begin(io)
  const clusterId = (await loadIdentity(io.disk, directory, random)).clusterId ?? ''
  const { raftLog, store } = await restore({ io, logger: SILENT, directory, group: 0, clusterId })
  await store.close()
  expect(raftLog.configs.at(0)?.config.protocol).toBe(protocol)
})
