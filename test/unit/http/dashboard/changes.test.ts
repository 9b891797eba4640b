/** The reply to a change when the cluster stops accepting connections. */
import net, { type AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { withLogin } from '../../../../src/client/login.ts'
import { changeRoutes } from '../../../../src/http/dashboard/changes.ts'
import { usersOf } from '../../../support/auth/users.ts'
import { member, status } from '../../../support/bin/sightings.ts'
import { Served } from '../../../support/http/served.ts'
import { io } from '../../../support/processes.ts'
import { ReplicaStore } from '../../../support/server/memcached/client.ts'

const host = '127.0.0.1'

/** @returns the port of a leader whose keys move. It takes no connection once it was asked to stop that. */
async function startLeader(isFull: boolean): Promise<number> {
  const listener = net.createServer((socket) => {
    socket.on('error', () => {}).setEncoding('latin1')
    if (isFull) return void socket.resume().end('ERROR Too many open connections\r\n')
    socket.on('data', (text: string) => {
      const told = status({
        server: '00000001',
        members: [member(1, { cip: host, cport })],
        moving: 'half is left',
      })
      if (text.includes('version')) socket.write('VERSION 1\r\n')
      if (text.includes('stats')) socket.write('STAT pid 1\r\nEND\r\n')
      if (text.includes('status')) socket.write(`${JSON.stringify(told)}\r\nend\r\n`)
      if (text.includes('shard-count')) socket.write('waiting for a piece\r\nend\r\n')
      isFull ||= text.includes('shard-count')
    })
  })
  onTestFinished(() => void listener.close())
  await new Promise<void>((resolve) => listener.listen(0, host, resolve))
  const cport: number = (listener.address() as AddressInfo).port
  return cport
}

test.each([
  ['before', 'busy'],
  ['after', 'unknown'],
])('%s the leader is asked for it: %s', async (when, error) => {
  const servers = withLogin(io, null)
  const asked = [{ host, port: await startLeader(when === 'before') }]
  const { audit, audited } = new ReplicaStore()
  const served = await Served.start({
    login: { users: usersOf('anna:x'), audit },
    routes: changeRoutes({
      clusterFor: () => ({ asked, whom: 'server', io: servers, servers }),
      observed: () => Promise.reject(),
      plan: () => null,
      audit,
    }),
  })
  onTestFinished(() => served.stop())
  const headers = { authorization: `Basic ${btoa('anna:x')}` }
  const { body } = await served.ask('POST', '/v1/changes/stop-move', { headers })
  expect(JSON.parse(body).error).toBe(error)
  const outcome = error === 'busy' ? 'refused' : 'outcome unknown'
  expect(audited.at(-1)).toMatch(new RegExp(`^audit: user anna at .*: POST \\S+: ${outcome}: `))
})
