/**
 * Fuzzes every port of real processes, with and without a cluster key and TLS. Mutated handshakes,
 * requests and frames also go to ports that do not expect them. Every connection must be closed,
 * and the cluster must work afterwards.
 */
import dgram from 'node:dgram'
import net from 'node:net'
import { Duplex } from 'node:stream'
import tls from 'node:tls'
import { encodeFrame } from '../../../src/protocol/cluster/frames.ts'
import { addKey, addTls } from '../../support/auth/guarded-cluster.ts'
import type { TestCluster } from '../../support/cluster.ts'
import { freePorts } from '../../support/ports.ts'
import { Dice } from '../../support/random.ts'
import { randomInput } from './inputs.ts'
import { mutate, rawBytes } from './mutate.ts'

const HOST = '127.0.0.1'
const PARALLEL = 8
const CLOSED_MS = 30_000

/** @param cluster Prepared but not started. @throws Error with the failing input. */
export async function fuzzPorts(
  cluster: TestCluster,
  isSecured: boolean,
  seed: number,
  count: number,
): Promise<void> {
  if (isSecured) addKey(cluster)
  const ca = isSecured ? addTls(cluster).tls.ca : null
  const hport = await freePorts(1 + cluster.servers.length)
  cluster.startBalancer('--hport', `${hport}`)
  for (const [at, server] of cluster.servers.entries()) {
    cluster.startServer(server, '--hport', `${hport + 1 + at}`)
  }
  await cluster.ready(50_000).catch((error) => {
    throw new Error(`${error.message}\n${cluster.log.slice(-4_000)}`)
  })
  const { cport, sport } = await cluster.leader()
  const samples = [
    await clientHello({}),
    await clientHello({ ciphers: 'PSK', pskCallback: () => null, maxVersion: 'TLSv1.2' }),
    'PUT /v1/keys/k?ttl=9 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv',
    'GET /v1/keys?limit=1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic YTpi\r\n\r\n',
    Buffer.concat(encodeFrame('{"type":"hello","group":0}')).toString('latin1'),
    `\xf8${'x'.repeat(90)}`,
  ]
  const dice = new Dice(seed)
  const datagrams = dgram.createSocket('udp4').bind(0, HOST).unref()
  const secureContext = ca && tls.createSecureContext({ ca })
  let left = count
  const work = async () => {
    while (left-- > 0) {
      const text = dice.pick([
        mutate(dice.pick(samples), dice),
        mutate(dice.pick(samples), dice),
        randomInput(dice).text,
        rawBytes(dice),
      ])
      const bytes = Buffer.from(text, 'latin1')
      datagrams.send(bytes.subarray(0, 60_000), dice.pick([sport, cluster.lbsport]), HOST)
      const to = { host: HOST, port: dice.pick([cport, sport, cluster.lbcport, hport, hport + 1]) }
      const socket =
        secureContext && dice.chance(0.3) ? tls.connect({ ...to, secureContext }) : net.connect(to)
      await new Promise((resolve, reject) => {
        socket.setTimeout(CLOSED_MS, () => {
          reject(new Error(`port ${to.port} stays open after ${JSON.stringify(text)}`))
          socket.destroy()
        })
        socket
          .on('error', () => {})
          .on('close', resolve)
          .resume()
        if (dice.chance(0.1)) socket.write(bytes, () => socket.destroy())
        else socket.end(bytes)
      })
    }
  }
  await Promise.all(Array.from({ length: PARALLEL }, work))
  datagrams.close()
  await cluster.ready().catch((error) => {
    throw new Error(`${error.message}\n${cluster.log.slice(-3_000)}`)
  })
}

function clientHello(options: tls.ConnectionOptions): Promise<string> {
  return new Promise((resolve) => {
    const write = (chunk: Buffer) => resolve(chunk.toString('latin1'))
    tls.connect({ ...options, socket: new Duplex({ read: () => {}, write }) })
  })
}
