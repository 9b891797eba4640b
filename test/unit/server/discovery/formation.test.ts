/** An empty server among peers whose answers the test decides. */
import { beforeEach, expect, test, vi } from 'vitest'
import type { Address, Stream, StreamHandler } from '../../../../src/io/io.ts'
import { type PeerState, TUNNEL } from '../../../../src/protocol/cluster/tunnel.ts'
import {
  type FoundCluster,
  findCluster,
} from '../../../../src/server/discovery/peer-list/formation.ts'
import type { PeerReply } from '../../../../src/server/discovery/peer-list/formation-rules.ts'
import { loadIdentity, RENEWED_PREFIX, saveIdentity } from '../../../../src/server/log/identity.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'

const DATA = 'data'
const PEERS = ['a:6001', 'b:6001']
const [A, B] = ['a', 'b'].map((host) => ({ host, port: 6001 })) as [Address, Address]
const STATE: PeerState = {
  life: 'b',
  peers: PEERS,
  isEmpty: true,
  isCandidate: false,
  cluster: null,
  server: null,
  hasLeader: false,
  formingVoters: null,
}
const EMPTY: PeerReply = { kind: 'answer', name: B, state: STATE }
const SILENT: PeerReply = { kind: 'silent', name: B, why: 'does not answer' }
const FOUNDED = { cluster: expect.any(String), isFounder: true }

/** The server `a`, which has the first name. */
class EmptyServer {
  readonly disk = new MemoryDisk()
  readonly timers = new ManualTimers()
  readonly warnings: string[] = []
  /** The hosts on which it has listened, in order. */
  readonly bound: string[] = []
  roundCount = 0
  peer: PeerReply = SILENT
  host: string | undefined = '10.0.0.1'
  listenError: Error | null = null
  result: FoundCluster | Error | null = null
  #onStream: (stream: Stream) => void = () => {}

  async start(): Promise<void> {
    const { disk, timers } = this
    const listen = async ({ host }: Address, onStream: (stream: Stream) => void) => {
      if (this.listenError) throw this.listenError
      this.bound.push(host)
      this.#onStream = onStream
      return { close: async () => {} }
    }
    const askAll = async () => {
      this.roundCount++
      await new Promise((resolve) => timers.after(1, () => resolve(null)))
      return [{ kind: 'self', name: A }, this.peer]
    }
    const choose = async () => (this.host ? { bound: this.host } : undefined)
    const end = (result: FoundCluster | Error) => Object.assign(this, { result })
    findCluster({
      io: { ...offlineIo(disk), clock: timers.clock, timers, network: { listen } },
      logger: { warn: (_: object, message: string) => this.warnings.push(message) },
      directory: DATA,
      ownAddress: { choose, port: A.port, whyWaiting: 'it has no address' },
      peerList: { askAll, ownState: { life: 'a', peers: PEERS } },
    } as never).then(end, end)
    await this.pass(1_000)
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.timers.nowMs + ms
    do await settle()
    while (this.timers.fireNext(untilMs))
  }

  /** Opens a stream to its peer port. @returns a function that sends a question, and gives the answer. */
  connect(): (question: string) => PeerState | null {
    let handler: StreamHandler | undefined
    let answer: PeerState | null = null
    this.#onStream({
      handle: (next: StreamHandler) => (handler = next),
      write: (line: string) => (answer = JSON.parse(line)),
      end: () => {},
      destroy: () => {},
    } as never)
    return (question) => {
      handler?.onData(Buffer.from(question))
      return answer
    }
  }
}

let server: EmptyServer

beforeEach(async () => {
  server = new EmptyServer()
  await server.disk.makeDirectory(DATA)
})

test('a server founds a cluster once its peer is known to be empty', async () => {
  await server.start()
  expect([server.result, server.bound]).toEqual([null, ['10.0.0.1']])
  server.peer = EMPTY
  await server.pass(300)
  expect(server.result).toEqual(FOUNDED)
})

test('a server whose data was set aside founds no cluster, and does not call itself empty', async () => {
  await loadIdentity(server.disk, DATA, offlineIo(server.disk).random)
  // It is a directory in fact, but the disk in memory lists only files.
  server.disk.put(`${DATA}/${RENEWED_PREFIX}1`, Buffer.alloc(0))
  await server.start()
  await server.pass(2_000)
  server.peer = EMPTY
  await server.pass(3_000)
  expect(server.result).toBeNull()
  expect(server.warnings).toEqual([
    expect.stringContaining('b:6001 does not answer'),
    expect.stringContaining('data has data that was set aside'),
  ])
  expect(server.connect()(TUNNEL.state)).toMatchObject({ isEmpty: false, isCandidate: false })
})

test('a stream that was accepted during the formation gets no answer after it', async () => {
  await server.start()
  const [early, late] = [server.connect(), server.connect()]
  expect(early(TUNNEL.state)).toMatchObject({ isEmpty: true })
  server.peer = EMPTY
  await server.pass(300)
  expect([server.result, late(TUNNEL.state)]).toEqual([FOUNDED, null])
})

test('a stream of another kind gets no answer', async () => {
  await server.start()
  expect(server.connect()(TUNNEL.check)).toBeNull()
})

test('a server with data asks nobody, and does not need the lock', async () => {
  await saveIdentity(server.disk, DATA, { serverId: 'b0b0b0b0', clusterId: 'c1c1c1c1' })
  await server.disk.lock(`${DATA}/lock`)
  await server.start()
  expect(server.result).toEqual({ cluster: 'c1c1c1c1', isFounder: false })
})

test('a server founds no cluster in a directory that another process has locked', async () => {
  await server.disk.lock(`${DATA}/lock`)
  server.peer = EMPTY
  await server.start()
  expect(server.result).toEqual(new Error('data is in use by another process'))
})

test('a server uses the cluster that was restored just before it took the lock', async () => {
  const { disk } = server
  vi.spyOn(disk, 'lock').mockImplementationOnce(async (path) => {
    await saveIdentity(disk, DATA, { serverId: 'b0b0b0b0', clusterId: 'c1c1c1c1' })
    return disk.lock(path)
  })
  server.peer = EMPTY
  await server.start()
  expect(server.result).toEqual({ cluster: 'c1c1c1c1', isFounder: false })
})

test.each<[string, Partial<EmptyServer>]>([
  ['has no address', { host: undefined }],
  ['lacks its address', { listenError: Object.assign(new Error(), { code: 'EADDRNOTAVAIL' }) }],
])('a server founds no cluster while its machine %s', async (_, fault) => {
  await Object.assign(server, { peer: EMPTY }, fault).start()
  expect(server.result).toBeNull()
  await Object.assign(server, { host: '10.0.0.1', listenError: null }).pass(300)
  expect(server.result).toEqual(FOUNDED)
})

test('a port that is taken ends the formation', async () => {
  server.listenError = new Error('address in use')
  await server.start()
  expect(server.result).toBe(server.listenError)
})

test('the port follows the address of the machine', async () => {
  await server.start()
  server.host = '10.0.0.2'
  await server.pass(1_000)
  expect(server.bound).toEqual(['10.0.0.1', '10.0.0.2'])
})

test('a server pauses between its questions, unless it is about to found the cluster', async () => {
  await server.start()
  expect(server.roundCount).toBe(4)
  server.peer = EMPTY
  await server.pass(10)
  expect(server.result).toEqual(FOUNDED)
})

test('a new reason for a wait is not logged at once', async () => {
  await server.start()
  server.host = undefined
  await server.pass(1_000)
  expect(server.warnings).toEqual([])
})

test('the reason for a wait is logged once it has lasted, and then every 30 seconds', async () => {
  await server.start()
  expect(server.warnings).toHaveLength(0)
  await server.pass(29_000)
  expect(server.warnings).toHaveLength(1)
  await server.pass(3_000)
  expect(server.warnings).toHaveLength(2)
})
