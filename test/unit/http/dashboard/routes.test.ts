/** Cases in which a server returns no overview. */
import { expect, onTestFinished, test } from 'vitest'
import { pageRoutes } from '../../../../src/http/dashboard/routes.ts'
import { observation, status } from '../../../support/bin/sightings.ts'
import { Served } from '../../../support/http/served.ts'
import { io } from '../../../support/processes.ts'

const BLIND = status({ cluster: null, leader: null, members: [] })

test.each([
  ['is new', false, BLIND, 200],
  ['is between two shards', true, BLIND, 503],
  ['has arrived in another shard', true, status(), 200],
])('a server that %s', async (_, hasMoved, told, expected) => {
  const routes = pageRoutes(
    {
      io,
      pageFiles: new Map(),
      clusterFor: () => ({ asked: [], whom: 'server', io, servers: io }),
      observed: async () => observation({ status: told }),
    },
    { id: () => 'a', servers: () => [], ownEvents: () => [], hasMoved: () => hasMoved },
  )
  const served = await Served.start({ routes })
  onTestFinished(() => served.stop())
  expect((await served.ask('GET', '/v1/overview')).status).toBe(expected)
})
