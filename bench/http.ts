/**
 * Compares HTTP gets with a bare `node:http` server that sends the same replies.
 *
 *     npm run bench:http
 *
 * Fifty connections read a 100-byte value, alternating between the leader of a three-server cluster
 * and the bare server, so that background load affects both equally. Prints median results.
 */
import { fork } from 'node:child_process'
import http from 'node:http'
import net from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { READ_MODES } from '../src/protocol/cluster/status.ts'
import { HttpCluster } from '../test/support/http/cluster.ts'
import { freePorts } from '../test/support/ports.ts'
import { TextClient } from '../test/support/text-client.ts'
import { atEnd, endOnSignals } from './ending.ts'
import { say } from './measure.ts'
import { median, medianRatio } from './results.ts'
import { runCommand } from './run-command.ts'

const CONNECTIONS = 50
const ROUNDS = 9
const WARM_UP_ROUNDS = 5
const ROUND_MS = 1_000
const VALUE = 'v'.repeat(100)
const PATH = '/v1/keys/key'
const REQUEST = `GET ${PATH} HTTP/1.1\r\nHost: localhost\r\n\r\n`
/** Minimum throughput, relative to the bare server. */
const TARGET = 0.7
const BARE = 'bare'

/** Serves the same reply as raftcached does for `REQUEST`. */
function serveBare(port: number): void {
  const headers = [
    'X-Content-Type-Options',
    'nosniff',
    'Cache-Control',
    'no-store',
    'Content-Type',
    'application/octet-stream',
    'ETag',
    '"1792"',
    'Raftcached-Flags',
    '0',
    'Content-Length',
    String(VALUE.length),
  ]
  const value = Buffer.from(VALUE)
  http.createServer((_, response) => response.writeHead(200, headers).end(value)).listen(port)
}

/** @returns replies per second. */
async function rateOf(port: number): Promise<number> {
  let count = 0
  const sockets = Array.from({ length: CONNECTIONS }, () => {
    const socket = net.connect({ port, host: '127.0.0.1', noDelay: true })
    let text = ''
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1')
      const end = text.indexOf('\r\n\r\n') + 4 + VALUE.length
      if (end < 4 + VALUE.length || text.length < end) return
      if (!text.startsWith('HTTP/1.1 200 ') || !text.endsWith(VALUE)) throw new Error(text)
      text = ''
      count++
      socket.write(REQUEST)
    })
    socket.write(REQUEST)
    return socket
  })
  await delay(ROUND_MS / 5)
  const [before, atMs] = [count, performance.now()]
  await delay(ROUND_MS)
  const rate = (1_000 * (count - before)) / (performance.now() - atMs)
  for (const socket of sockets) socket.destroy()
  return rate
}

async function measure(): Promise<void> {
  const { cluster, ...http } = await startCluster()
  const stop = atEnd(() => cluster.stop())
  const barePort = await freePorts(1)
  const bare = fork(import.meta.filename, [BARE, String(barePort)])
  try {
    for (const mode of READ_MODES) {
      await cluster.setReads(mode)
      const own: number[] = []
      const others: number[] = []
      for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
        const rates = [await rateOf(http.port), await rateOf(barePort)] as const
        if (round < 0) continue
        own.push(rates[0])
        others.push(rates[1])
      }
      const ratio = medianRatio(own, others)
      const rates = [own, others].map((each) => Math.round(median(each)).toLocaleString('en'))
      const verdict = ratio >= TARGET ? 'holds' : 'NOT REACHED'
      say(
        `${mode}: ${rates[0]}/s, bare ${rates[1]}/s: ${ratio.toFixed(2)} x, target ${TARGET}: ${verdict}`,
      )
    }
  } finally {
    bare.kill()
    await stop()
  }
}

/** Starts a cluster and stores the key. @returns the cluster and its leader's HTTP port. */
async function startCluster() {
  const http = await HttpCluster.start()
  const leader = await http.cluster.leader()
  const client = await TextClient.connect(leader.cport)
  await client?.set('key', VALUE)
  client?.close()
  return { cluster: http.cluster, port: http.portOf(leader) }
}

if (process.argv[2] === BARE) serveBare(Number(process.argv[3]))
else {
  endOnSignals()
  await runCommand('bench:http', measure)
}
