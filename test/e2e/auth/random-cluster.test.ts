/** Random requests over TLS to real processes, compared with a plain model. SEED sets the dice. */
import { randomBytes } from 'node:crypto'
import net from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import tls from 'node:tls'
import { expect, onTestFinished } from 'vitest'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { keyOf } from '../../../src/auth/cluster-keys.ts'
import { withTls } from '../../../src/client/tls.ts'
import { WHY_SKIPPED } from '../../../src/server/memcached/pinned-reads.ts'
import { makePair } from '../../support/auth/certificates.ts'
import { addKey, addTls, newKey, writeSecret } from '../../support/auth/guarded-cluster.ts'
import { anySize, HOST, unreliableProxy } from '../../support/auth/thin-link.ts'
import { cheapHash } from '../../support/auth/users.ts'
import { TestCluster } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { io } from '../../support/processes.ts'
import { Dice } from '../../support/random.ts'
import { runCli } from '../../support/run-cli.ts'

const dice = new Dice(Number(process.env.SEED ?? 1))

const http = (method: string, key: string, body = '', head = '') =>
  `${method} /v1/keys/${key} HTTP/1.1\r\nHost: ${HOST}\r\n${head}Content-Length: ${body.length}\r\n\r\n${body}`
const setOf = (key: string, value: string) => `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
const itemOf = (key: string, value: string) =>
  `VALUE ${key} 0 ${value.length}\r\n${value}\r\nEND\r\n`

/** Sends all, ends its half, and reads with naps. @returns the replies, with the status for each head of HTTP. */
async function talk(socket: net.Socket, requests: string): Promise<string> {
  let text = ''
  socket.on('error', () => {}).end(requests)
  socket.on('data', (chunk) => {
    text += chunk
    if (!dice.chance(0.02)) return
    socket.pause()
    setTimeout(() => socket.resume(), anySize(dice, 1_000))
  })
  await new Promise((resolve) => socket.on('close', resolve))
  return text.replace(/HTTP\/1.1 (\d+).*?\r\n\r\n/gs, '$1').replace(/H(?!.*\r\n\r\n).*$/s, '')
}

function randomPipeline(isHttp: boolean) {
  const key = randomBytes(8).toString('hex')
  let [requests, replies, value] = ['', '', '']
  for (let left = anySize(dice, 40); left > 0; left--) {
    if (value === '' || dice.chance(0.2)) {
      value = randomBytes(dice.chance(0.1) ? 500_000 : anySize(dice, 500_000)).toString('hex')
      requests += isHttp ? http('PUT', key, value) : setOf(key, value)
      replies += isHttp ? '204' : 'STORED\r\n'
    } else {
      requests += isHttp ? http('GET', key) : `get ${key}\r\n`
      replies += isHttp ? `200${value}` : itemOf(key, value)
    }
  }
  return { key, value, requests, replies }
}

/** A resumed leader accepts writes until it hears of the new term. */
const STEP_DOWN_MS = 1_000
const UNCONFIRMED = 'outcome unknown: leadership changed before it was confirmed'
const STOPPING = 'not stored: this server is stopping'

/** Whether the replies are right up to a write that fails with this message. Later reads may have either value. */
function isRightUntil(message: string, got: string, replies: string): boolean {
  const [status, error] = message === STOPPING ? [503, 'notStored'] : [504, 'unknown']
  const at = got.search(`(SERVER_ERROR |${status}\\{"error":"${error}","message":")${message}`)
  const acknowledgement = got.startsWith('SERVER_ERROR', at) ? 'STORED' : '204'
  return at >= 0 && replies.startsWith(got.slice(0, at) + acknowledgement)
}

/** Whether the replies are right up to a read that a stopping server refuses. */
function isRightUntilUnread(got: string, replies: string): boolean {
  const at = got.search(/(SERVER_ERROR |503\{"error":"notRead","message":")this server is stopping/)
  const hit = got.startsWith('SERVER_ERROR', at) ? 'VALUE ' : '200'
  return at >= 0 && replies.startsWith(got.slice(0, at) + hit)
}

function hasInstalledSnapshot({ log }: TestCluster, cport: number, sinceMs: number): boolean {
  const line = new RegExp(`"time":"([^"]+)","name":"srv-${cport}".*installed a snapshot`, 'g')
  return [...log.matchAll(line)].some(([, time = '']) => Date.parse(time) >= sinceMs)
}

longTest.each(['--tls-optional', '--tls-ca'])(
  'pipelines work with %s, while servers stop, the key rotates and keys migrate',
  { timeout: 600_000 },
  async (flag) => {
    const flags = ['--request-timeout', '60000', '--segment-bytes', '1048576']
    const cluster = await TestCluster.prepare(3, ...flags, '--max-connections', '40')
    onTestFinished(() => cluster.stop())
    let key = newKey()
    addKey(cluster, key)
    const { certPath, keyPath, ...pair } = makePair(cluster.directory, 'own')
    const own = { ...pair, ca: pair.cert }
    const pairFlags = ['--tls-cert', certPath, '--tls-key', keyPath]
    cluster.sharedFlags.push(...pairFlags, flag, ...(flag === '--tls-ca' ? [certPath] : []))
    cluster.balancerIo = cluster.serversIo = withTls(io, () => own)
    const firstHport = await freePorts(3)
    const places = cluster.servers.map((server, at) => {
      return { server, hport: firstHport + at, downUntilMs: 0, pausedUntilMs: 0 }
    })
    cluster.startBalancer()
    for (const { server, hport } of places) cluster.startServer(server, '--hport', `${hport}`)
    await cluster.ready(60_000)

    const open = (port: number) =>
      flag === '--tls-optional' && dice.chance(0.3)
        ? net.connect(port, HOST)
        : tls.connect(port, HOST, { ...own, maxVersion: dice.pick(['TLSv1.2', 'TLSv1.3']) })
    const stored = new Map<string, string>()
    const faults: string[] = []
    const unconfirmed: { cport: number; startMs: number }[] = []
    let isOver = false
    const work = async () => {
      while (!isOver) {
        const [place, isHttp, startMs] = [dice.pick(places), dice.chance(0.5), Date.now()]
        const link = dice.pick(['direct', 'thin', 'breaking'])
        const port = isHttp ? place.hport : place.server.cport
        const near =
          link === 'direct' ? port : await unreliableProxy(dice, port, link === 'breaking')
        const { key, value, requests, replies } = randomPipeline(isHttp)
        const got = await talk(open(near), requests)
        const mayBeCut = link === 'breaking' || startMs < place.downUntilMs
        if (got === replies) stored.set(key, value)
        else if (!mayBeCut || !replies.startsWith(got)) {
          const error = /ERROR.*|\{"error.*?\}/.exec(got)
          // A leader that was stopped may refuse the writes that it had not replicated.
          if (error?.[0].includes('not stored: another leader took over')) continue
          // If a snapshot replaces its log instead, that leader cannot learn the outcome of those writes.
          if (startMs < place.pausedUntilMs && isRightUntil(UNCONFIRMED, got, replies)) {
            unconfirmed.push({ cport: place.server.cport, startMs })
            continue
          }
          // A server that stops waits 1 s for its clients, and then refuses the requests that are still open.
          if (startMs < place.downUntilMs && isRightUntil(STOPPING, got, replies)) continue
          if (startMs < place.downUntilMs && isRightUntilUnread(got, replies)) continue
          // A snapshot or a migration can pass a pipelined read. The replies before it must be right.
          const skippedAt = got.indexOf(`SERVER_ERROR ${WHY_SKIPPED}`)
          if (skippedAt > 0 && replies.startsWith(`${got.slice(0, skippedAt)}VALUE `)) continue
          faults.push(`${link}, HTTP ${isHttp}: ${got.length} of ${replies.length} bytes, ${error}`)
        }
        await delay(200)
      }
    }
    const rotateKey = async () => {
      const next = newKey()
      for (const keys of [[key, next], [next, key], [next]]) {
        writeSecret(cluster, 'keys', ...keys)
        const ids = `${keys.map((each) => keyOf(each).id)}`
        for (const port of [cluster.lbcport, ...cluster.servers.map(({ cport }) => cport)]) {
          const status = () => fetchStatus(cluster.serversIo, [{ host: HOST, port }], 'server')
          await eventually(ids, async () => `${(await status()).gate?.keys}` === ids, 60_000)
        }
      }
      key = next
    }
    const rotateDuring = async (task: Promise<unknown>) => {
      do await rotateKey()
      while (!(await Promise.race([task.then(() => true), delay(2_000)])))
    }
    const workers = Array.from({ length: 5 }, work)
    try {
      for (const place of places) {
        const { process: leader } = await cluster.leader()
        leader?.kill('SIGSTOP')
        await delay(dice.integer(500, 3_000))
        leader?.kill('SIGCONT')
        for (const each of places) {
          if (each.server.process === leader) each.pausedUntilMs = Date.now() + STEP_DOWN_MS
        }
        await rotateKey()
        const child = place.server.process
        place.downUntilMs = Number.POSITIVE_INFINITY
        await cluster.killServer(place.server, 'SIGTERM')
        expect(child?.exitCode).toBe(0)
        cluster.startServer(place.server, '--hport', `${place.hport}`)
        await cluster.ready(60_000)
        place.downUntilMs = Date.now()
      }
      for (const _ of places) cluster.startServer(await cluster.addServer())
      await rotateKey()
      const args = ['shards', '2', '--lbport', `${cluster.lbcport}`, '--tls-ca', certPath]
      await rotateDuring(runCli('store', [...args, ...pairFlags]))
    } finally {
      isOver = true
    }
    await Promise.all(workers)
    expect(faults, faults.join('\n')).toEqual([])
    for (const { cport, startMs } of unconfirmed) {
      expect(hasInstalledSnapshot(cluster, cport, startMs), `a snapshot at ${cport}`).toBe(true)
    }
    expect(cluster.log.includes('installed a snapshot')).toBe(true)
    for (const [key, value] of dice.some([...stored], 40)) {
      const got = await talk(open(dice.pick(cluster.servers).cport), `get ${key}\r\n`)
      expect(got === itemOf(key, value), key).toBe(true)
    }
    for (const { cport } of cluster.servers) {
      await eventually('no place stays taken', async () =>
        (await talk(open(cport), 'stats\r\n')).includes('curr_connections 1\r'),
      )
    }
  },
)

function packet(opcode: number, key: string, value = '', extrasLength = 0): string {
  const head = Buffer.alloc(24 + extrasLength)
  head.set([0x80, opcode, 0, key.length, extrasLength])
  head.writeUInt32BE(extrasLength + key.length + value.length, 8)
  return head.toString('latin1') + key + value
}

const RIGHTS = ['read', 'write', 'admin']
const NEEDS = { get: 0, set: 1, append: 1, delete: 1, flush: 2 }
const PROTOCOLS = ['text', 'binary', 'http'] as const

/** Each has a login, the requests, what to send behind one and how that is answered, and a refusal. */
function protocolsOf(user: string, password: string, key: string, value: string) {
  const basic = `Authorization: Basic ${btoa(`${user}:${password}`)}\r\n`
  return {
    text: {
      login: setOf('auth', `${user} ${password}`),
      get: dice.pick([`get ${key}\r\n`, `mg ${btoa(key)} b v\r\n`]),
      set: dice.pick([setOf(key, value), `ms ${key} ${value.length} q\r\n${value}\r\n`]),
      append: setOf(key, value).replace('set', 'append'),
      delete: dice.pick([`delete ${key}\r\n`, `md ${key}\r\n`]),
      flush: 'flush_all\r\n',
      behind: 'mn\r\n',
      end: 'MN\r\n',
      denied: 'CLIENT_ERROR access denied',
    },
    binary: {
      login: packet(0x21, 'PLAIN', `\0${user}\0${password}`),
      get: packet(dice.pick([0x00, 0x09, 0x0c, 0x0d]), key),
      set: packet(dice.pick([0x01, 0x11]), key, value, 8),
      append: packet(dice.pick([0x0e, 0x19]), key, value),
      delete: packet(dice.pick([0x04, 0x14]), key),
      flush: packet(dice.pick([0x08, 0x18]), ''),
      behind: packet(0x0a, ''),
      end: `\x81\x0a${'\0'.repeat(22)}`,
      denied: 'denied',
    },
    http: {
      login: '',
      get: http('GET', encodeURIComponent(key), '', basic),
      set: http('PUT', key, value, basic),
      append: http('POST', `${key}?append`, value, basic),
      delete: http('DELETE', key, '', basic),
      flush: null,
      behind: `GET /livez HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`,
      end: 'ok\n',
      denied: '1.1 403',
    },
  }
}

/** @returns what has come up to `end`; null if the socket is closed before. */
function ask(socket: net.Socket, request: string, end: string): Promise<string | null> {
  return new Promise((resolve) => {
    let text = ''
    const onClose = () => resolve(null)
    if (socket.destroyed) return onClose()
    socket.once('close', onClose).write(request, 'latin1')
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1')
      if (!text.endsWith(end)) return
      socket.off('close', onClose).removeAllListeners('data')
      resolve(text)
    })
  })
}

longTest('permissions are enforced while they change', { timeout: 200_000 }, async () => {
  const cluster = await TestCluster.prepare(1, '--request-timeout', '20000')
  onTestFinished(() => cluster.stop())
  const { tls: trust } = addTls(cluster)
  const [server, hport] = [dice.pick(cluster.servers), await freePorts(1)]
  const path = writeSecret(cluster, 'users', 'nobody:x')
  cluster.startBalancer('--single-copy')
  cluster.startServer(server, '--hport', `${hport}`, '--auth-file', path)
  await eventually('a leader', () => cluster.log.includes('this server leads'), 60_000)
  const users = ['ann', 'bob', 'cyd'].map((name) => ({ name, password: 'x', right: 0, prefix: '' }))
  const values = new Map<string, string>()
  const sessions = new Map<string, { socket: net.Socket; password: string }>()
  for (let round = 1; round <= 30; round++) {
    const lines = users.map((user) => {
      user.right = dice.integer(0, 2)
      user.prefix = user.right === 2 ? '' : dice.pick(['', 'a', 'a/', 'b/'])
      if (dice.chance(0.2)) user.password = `word ${round}`
      const secret = dice.chance(0.5) ? user.password : cheapHash(user.password)
      return `${user.name} ${RIGHTS[user.right]} ${user.prefix}* ${secret}`
    })
    writeSecret(cluster, 'users', 'users 2', ...lines)
    await eventually('it is read', () => cluster.log.split('3 users').length > round)
    for (let step = 0; step < 100; step++) {
      const [user, name] = [dice.pick(users), dice.pick(PROTOCOLS)]
      const [key, value] = [dice.pick(['a', 'a/', 'a/1', 'ab', 'b/a/']), `<${round}.${step}>`]
      const verb = dice.chance(0.05)
        ? 'flush'
        : dice.pick(['get', 'get', 'set', 'append', 'delete'] as const)
      const known = sessions.get(user.name + name)
      const password = known?.password ?? user.password
      const protocol = protocolsOf(user.name, password, key, value)[name]
      if (protocol[verb] === null) continue
      const port = name === 'http' ? hport : server.cport
      const socket = known?.socket ?? tls.connect(port, HOST, trust).on('error', () => {})
      sessions.set(user.name + name, { socket, password })
      const request = (known ? '' : protocol.login) + protocol[verb] + protocol.behind
      const reply = await ask(socket, request, protocol.end)
      const what = JSON.stringify({ user, request, reply })
      if (password !== user.password) {
        expect(reply === null || /1.1 401|denied/.test(reply), what).toBe(true)
        socket.destroy()
        sessions.delete(user.name + name)
        continue
      }
      const may = user.right >= NEEDS[verb] && key.startsWith(user.prefix)
      expect(reply?.includes(protocol.denied), what).toBe(!may)
      const seen = reply?.match(/(<\d+\.\d+>)+/)?.[0]
      expect(seen, what).toBe(may && verb === 'get' ? values.get(key) : undefined)
      if (!may) continue
      if (verb === 'set') values.set(key, value)
      if (verb === 'append' && values.has(key)) values.set(key, values.get(key) + value)
      if (verb === 'delete') values.delete(key)
      if (verb === 'flush') values.clear()
    }
  }
})
