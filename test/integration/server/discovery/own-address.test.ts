/** A member behind NAT that can reach its own advertised address. */
import { rmSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { ClusterKeys } from '../../../../src/auth/cluster-keys.ts'
import { PeerTransport } from '../../../../src/auth/peer-transport.ts'
import { createHostNetwork } from '../../../../src/io/own-addresses.ts'
import { PEER_PONG } from '../../../../src/protocol/cluster/tunnel.ts'
import { OwnAddress } from '../../../../src/server/discovery/token/own-address.ts'
import { freePorts } from '../../../support/ports.ts'
import { io, makeDirectory } from '../../../support/processes.ts'

test.each([
  ['another member makes it give up', false],
  ['its previous process lets it keep', true],
])('an answer from %s the address', async (_, hasPredecessor) => {
  const directory = makeDirectory()
  const keys = new ClusterKeys(['key 1'])
  const peer = { host: '127.0.0.1', port: await freePorts(1) }
  const ignore = () => {}
  const transport = new PeerTransport(io, { info: ignore, warn: ignore, error: ignore }, keys)
  const socket = await transport.bindDatagrams(peer, (_, from) =>
    socket.send(Buffer.from(PEER_PONG), from),
  )
  onTestFinished(async () => {
    await socket.close()
    rmSync(directory, { recursive: true })
  })
  const network = {
    ...createHostNetwork(io),
    isOwnAddress: () => false,
    ownAddresses: () => ['10.0.0.5'],
  }
  const given = { sip: peer.host, sport: peer.port }
  const options = { network, directory, given, token: { members: [] }, keys, hasPredecessor }
  const address = await OwnAddress.open(options)
  expect(address.isDirect).toBe(!hasPredecessor)
  expect((await address.choose())?.advertised === peer.host).toBe(hasPredecessor)
})
