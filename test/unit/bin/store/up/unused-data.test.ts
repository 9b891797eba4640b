import { expect, test } from 'vitest'
import { unusedDataPorts } from '../../../../../bin/store/up/unused-data.ts'
import { saveIdentity } from '../../../../../src/server/log/identity.ts'
import { suiteDirectory } from '../../../../support/directories.ts'
import { io } from '../../../../support/processes.ts'

const data = suiteDirectory()

test('raftcached up finds the data of servers that it does not start', async () => {
  const clusters = { 'srv-999': 'c1', 'srv-7001': 'c1', 'srv-7002': 'c1', 'srv-7005': null }
  for (const [name, clusterId] of Object.entries({ ...clusters, 'srv-7003.old': 'c1' })) {
    await io.disk.makeDirectory(`${data}/${name}`)
    await saveIdentity(io.disk, `${data}/${name}`, { serverId: '00000001', clusterId })
  }
  const unused = (cport: number) => unusedDataPorts(io.disk, { data, cport, servers: 2 })
  expect(await unused(7001)).toEqual([999])
  expect(await unused(7002)).toEqual([999, 7001])
  expect(await unused(8001)).toEqual([999, 7001, 7002])
})
