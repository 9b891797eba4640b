import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { io } from '../../../../bin/lib/io.ts'
import { explainingRefusals, whyServiceStopped } from '../../../../bin/lib/stopped-service.ts'
import { fetchStatus } from '../../../../src/admin/fetch-status.ts'
import type { Io, Stream } from '../../../../src/io/io.ts'
import { REMOVED_MARKER } from '../../../../src/server/log/directory-marks.ts'
import { saveIdentity } from '../../../../src/server/log/identity.ts'
import { splitFilesIn } from '../../../../src/server/log/split-files.ts'
import { testDirectory } from '../../../support/directories.ts'

test('a stopped service is to be started, and a superseded or removed machine to join again', async () => {
  const directory = testDirectory()
  const why = (isEnabled: boolean) => whyServiceStopped(io.disk, directory, isEnabled)
  expect(await why(false)).toBe(null)
  expect(await why(true)).toContain('sudo systemctl start raftcached-serve.service')

  const clusterId = 'e5255ebf936ecedb'
  await io.disk.makeDirectory(join(directory, 'groups/0'))
  await saveIdentity(io.disk, directory, { serverId: '756da71b', clusterId })
  await splitFilesIn(io.disk, directory, clusterId).superseded.write({
    by: clusterId,
    why: 'outdated',
  })
  expect(await why(true)).toContain('has stopped: outdated: run raftcached join')

  writeFileSync(join(directory, REMOVED_MARKER), '')
  expect(await why(false)).toContain('sudo raftcached join, and paste')
})

test('the reason replaces the general advice, but only at the given addresses', async () => {
  const connect: Io['network']['connect'] = (_, handler) => {
    queueMicrotask(() => handler.onClose(Object.assign(new Error(), { code: 'ECONNREFUSED' })))
    return { write: () => true, destroy() {} } as unknown as Stream
  }
  const refusing = { ...io, network: { ...io.network, connect } }
  const ask = (port: number, why: string | null) =>
    fetchStatus(
      explainingRefusals(refusing, [{ host: 'h', port: 1 }], async () => why),
      [{ host: 'h', port }],
    )
  await expect(ask(1, 'stopped')).rejects.toThrow(/^stopped$/)
  await expect(ask(1, null)).rejects.toThrow(/is it running/)
  await expect(ask(2, 'stopped')).rejects.toThrow(/is it running/)
})
