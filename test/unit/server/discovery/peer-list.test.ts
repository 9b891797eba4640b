/** How the answers of the listed peers are obtained, and which of them count. */
import { expect, test } from 'vitest'
import { type Address, type StreamHandler, TlsError } from '../../../../src/io/io.ts'
import type { PeerState } from '../../../../src/protocol/cluster/tunnel.ts'
import { PeerList } from '../../../../src/server/discovery/peer-list/peer-list.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'

const PORT = 6001
const OWN_LIFE = 'own'
const IPS: Record<string, string[]> = {
  a: ['10.0.0.1'],
  b: ['10.0.0.2'],
  '127.0.0.1': ['127.0.0.1'],
  '127.0.0.2': ['127.0.0.2'],
}
const MEMBER: PeerState = {
  life: 'other',
  peers: ['a:6001', 'b:6001'],
  isEmpty: false,
  isCandidate: false,
  cluster: 'x',
  server: 'b',
  hasLeader: true,
  formingVoters: null,
}

/** The chunks that a peer sends without closing the stream, or the error that ends the stream. */
type Response = readonly string[] | Error

const named = (host: string, port = PORT): Address => ({ host, port })
const lineOf = (changes: Partial<PeerState> = {}) =>
  `${JSON.stringify({ ...MEMBER, ...changes })}\n`

/** The list of the machine `a`, whose timers never fire. */
function listOf(names: Address[], response: Response): PeerList {
  const connect = (_: Address, handler: StreamHandler) => {
    let isClosed = false
    const close = (error: Error | null): void => {
      if (!isClosed) handler.onClose(error)
      isClosed = true
    }
    const respond = (): void => {
      if (response instanceof Error) close(response)
      else for (const chunk of response) handler.onData(Buffer.from(chunk))
    }
    return { write: () => queueMicrotask(respond), destroy: () => close(null) }
  }
  const findAddresses = (host: string, done: (error: null, found: object[]) => void) =>
    done(null, IPS[host]?.map((address) => ({ address })) ?? [])
  const random = { hex: () => OWN_LIFE }
  const io = { random, timers: new ManualTimers(), network: { connect, findAddresses } }
  const isOwnAddress = (ip: string) => ip === '10.0.0.1' || ip.startsWith('127.')
  return new PeerList({ network: { io, isOwnAddress }, keys: {}, names, port: PORT } as never)
}

async function repliesTo(names: Address[], response: Response): Promise<string[] | undefined> {
  const round = await Promise.race([listOf(names, response).askAll(), settle()])
  return round?.map((reply) => (reply.kind === 'silent' ? reply.why : reply.kind))
}

test.each<[string, Response, string]>([
  ['lists its name', [lineOf()], 'answer'],
  ['answers in parts', [lineOf().slice(0, 9), lineOf().slice(9)], 'answer'],
  ['has a token instead of a list', [lineOf({ peers: null })], 'answer'],
  ['belongs to another installation', [lineOf({ peers: ['x:6001'] })], 'has other --peers'],
  ['is this process behind NAT', [lineOf({ life: OWN_LIFE })], 'self'],
  ['refuses the key', new TlsError('handshake failed'), 'has another cluster key'],
  ['is down', new Error('connection refused'), 'does not answer'],
  ['sends no state', ['{}\n'], 'does not answer'],
  ['sends an endless line', ['x'.repeat(70_000)], 'does not answer'],
])('a peer that %s', async (_, response, expected) => {
  expect(await repliesTo([named('a'), named('b')], response)).toEqual(['self', expected])
})

test('a name without an address is not asked', async () => {
  const replies = await repliesTo([named('a'), named('unknown')], [lineOf({ peers: null })])
  expect(replies).toEqual(['self', 'does not resolve'])
})

test.each([
  ['port', [named('a'), named('a', PORT + 1)], ['self', 'answer']],
  ['loopback address', [named('127.0.0.1'), named('127.0.0.2')], ['answer', 'answer']],
])('another %s of this machine may be another server', async (_, names, expected) => {
  expect(await repliesTo(names, [lineOf({ peers: null })])).toEqual(expected)
})
