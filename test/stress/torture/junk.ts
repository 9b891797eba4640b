/** Invalid traffic: noise, broken JSON, and messages that are almost valid. */
import { randomBytes } from 'node:crypto'
import dgram from 'node:dgram'
import net from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { encodeFrame } from '../../../src/protocol/cluster/frames.ts'
import { dice } from './dice.ts'

const TYPES = [
  'preVote',
  'preVoteResp',
  'vote',
  'voteResp',
  'heartbeat',
  'heartbeatResp',
  'register',
  'registered',
  'form',
  'lbHeartbeatResp',
  'statusResp',
  'hello',
  'append',
  'forward',
  'readIndexResp',
  'receipt',
  'lease',
  'leaseResp',
  'leaseRecall',
  'leaseReturn',
  '__proto__',
  'toString',
]
const FIELDS = [
  'cluster',
  'group',
  'from',
  'to',
  'term',
  'last',
  'granted',
  'commitIndex',
  'round',
  'id',
  'server',
  'servers',
  'entries',
  'requests',
  'prev',
  'wallMs',
  'protocol',
  'holder',
  'index',
  'floorIndex',
  'ms',
  '__proto__',
]
const VALUES: readonly unknown[] = [
  null,
  true,
  -1,
  0,
  1,
  1.5,
  1e308,
  Number.MAX_SAFE_INTEGER,
  '',
  ' ',
  'x',
  '\u0000',
  '💥',
  [],
  {},
  [[]],
  { term: 1 },
  { index: 'x' },
  'y'.repeat(5_000),
]

/** A message for another cluster, with missing or mistyped fields. */
function almostMessage(): string {
  const fields = FIELDS.filter(() => dice.chance(0.5)).map((name) => [name, dice.pick(VALUES)])
  // Never valid: a valid message would be a forgery, and peers trust each other.
  return JSON.stringify({ ...Object.fromEntries(fields), type: dice.pick(TYPES), cluster: {} })
}

function junk(): Buffer {
  const text = almostMessage()
  switch (Math.floor(Math.random() * 5)) {
    case 0:
      return randomBytes(Math.floor(dice.between(0, 1_400)))
    case 1:
      return Buffer.from(text.slice(0, Math.floor(dice.between(0, text.length))))
    case 2:
      return Buffer.from('['.repeat(Math.floor(dice.between(1, 20_000))))
    default:
      return Buffer.from(text)
  }
}

export async function sendJunkDatagrams(ports: readonly number[], count: number): Promise<void> {
  const socket = dgram.createSocket('udp4')
  socket.on('error', () => {}) // the process may be down
  for (let sent = 0; sent < count; sent++) {
    socket.send(junk(), dice.pick(ports), '127.0.0.1', () => {})
    if (sent % 20 === 0) await delay(5)
  }
  socket.close()
}

/** A stream that starts like a request or frame and then becomes invalid. */
function junkStream(): Buffer[] {
  switch (Math.floor(Math.random() * 6)) {
    case 0:
      return [randomBytes(Math.floor(dice.between(1, 100_000)))]
    case 1:
      return encodeFrame(almostMessage(), [randomBytes(100)])
    case 2:
      return [Buffer.from([255, 255, 255, 255, 255, 255, 255, 255]), junk()]
    case 3:
      return [
        Buffer.from(`set junk 0 0 ${dice.pick(['-1', '1e9', '99999999999', 'x', '5'])}\r\nno`),
      ]
    case 4:
      return [Buffer.from('get '), Buffer.alloc(Math.floor(dice.between(0, 2_000_000)), 'k')]
    default:
      return [Buffer.from('\r\n\r\nstatus\u0000\r\n'), junk(), Buffer.from('\r\n'), junk()]
  }
}

/** Opens streams, writes junk, reads all replies or none, and then closes or resets them. */
export async function openJunkStreams(ports: readonly number[], count: number): Promise<void> {
  await Promise.all(
    Array.from({ length: count }, async () => {
      const socket = net.connect({ host: '127.0.0.1', port: dice.pick(ports) })
      socket.on('error', () => {})
      if (dice.chance(0.5)) socket.resume()
      for (const chunk of junkStream()) socket.write(chunk)
      await delay(dice.between(0, 1_500))
      if (dice.chance(0.5)) socket.resetAndDestroy()
      else socket.destroy()
    }),
  )
}
