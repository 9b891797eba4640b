import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import {
  chooseServers,
  portsOf,
  unusedDataPorts,
} from '../../../../../bin/store/up/server-ports.ts'
import { saveIdentity } from '../../../../../src/server/log/identity.ts'
import { suiteDirectory } from '../../../../support/directories.ts'
import { freePorts } from '../../../../support/ports.ts'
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

test('raftcached up starts the stopped servers of its cluster, unless flags choose others', async () => {
  const [first, earlier] = [await freePorts(8), `${data}/earlier`]
  const groups = { 0: 'c1', 1: 'c1', 3: 'c1-1', 5: 'c1-1', 6: 'c2', 7: 'c1' }
  for (const [offset, clusterId] of Object.entries(groups)) {
    const directory = `${earlier}/srv-${first + Number(offset)}`
    await io.disk.makeDirectory(directory)
    await saveIdentity(io.disk, directory, { serverId: '00000001', clusterId })
  }
  const running = createServer().listen(first + 7, '127.0.0.1')
  onTestFinished(() => void running.close())
  await once(running, 'listening')
  const started = async (offset: number, given?: string) => {
    const options = {
      data: earlier,
      cip: '127.0.0.1',
      cport: first + offset,
      servers: 3,
      lbcport: 1,
    }
    const chosen = await chooseServers(io.disk, options, (flag) => flag === given)
    return portsOf(chosen).map((port) => port - first)
  }
  expect(await started(0)).toEqual([0, 1, 2, 3, 5])
  expect(await started(0, 'cport')).toEqual([0, 1, 2, 3, 5])
  expect(await started(0, 'servers')).toEqual([0, 1, 2])
  expect(await started(-9)).toEqual([-9, -8, -7])

  mkdirSync(`${earlier}/lb-1`)
  writeFileSync(`${earlier}/lb-1/cluster`, 'cluster c1 - 2')
  expect(await started(-9)).toEqual([0, 1, 2, 3, 5])
  expect(await started(-9, 'cport')).toEqual([-9, -8, -7])
})
