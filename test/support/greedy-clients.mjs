/**
 * Clients that put a server under memory pressure, in a separate process:
 *
 *     node greedy-clients.mjs PORT KIND COUNT
 *
 * Prints `ready` once every client has sent its request, and runs until it is killed.
 */
import net from 'node:net'

const [port, kind, count] = [Number(process.argv[2]), process.argv[3], Number(process.argv[4])]
const MIB = 1024 * 1024
/** The keys that the test has stored, each with a 60 KiB value. */
const VALUES = Array.from({ length: 1_000 }, (_, at) => `v${at}`)

function connect() {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ port, host: '127.0.0.1', noDelay: true }, () => resolve(socket))
    socket.on('error', reject)
  })
}

/** Sends a request and never reads the reply. */
function ask(socket, text) {
  socket.pause()
  socket.write(text)
}

/** Resends the request after each reply. */
function askRepeatedly(socket, text, end) {
  let last = ''
  socket.on('data', (chunk) => {
    last = (last + chunk.toString('latin1')).slice(-end.length)
    if (last === end) socket.write(text)
  })
  socket.write(text)
}

const KINDS = {
  /** Gets of 100,000 keys, one after the other. */
  'long gets': (socket, at) => {
    const keys = Array.from({ length: 100_000 }, (_, key) => `k${at}x${key}`.slice(0, 9))
    askRepeatedly(socket, `get ${keys.join(' ')}\r\n`, 'END\r\n')
  },
  'unread gets': (socket) => ask(socket, `get ${VALUES.join(' ')}\r\n`),
  'unread local gets': (socket) => ask(socket, `get-local ${VALUES.join(' ')}\r\n`),
  'unread gats': (socket) => ask(socket, `gat 0 ${VALUES.slice(0, 400).join(' ')}\r\n`.repeat(3)),
  'unread meta gets': (socket) => ask(socket, VALUES.map((key) => `mg ${key} v\r\n`).join('')),
  'unread backups': (socket) => ask(socket, 'backup\r\n'),
  'sets that stop': (socket) => {
    ask(socket, `set stopped 0 0 ${MIB}\r\n`)
    socket.write(Buffer.alloc(MIB + 1, 'x'))
  },
  'lines that do not end': (socket) => ask(socket, `get ${'key '.repeat(250_000)}`),
  'unread stats': (socket) => ask(socket, 'stats settings\r\n'.repeat(5_000)),
  /** One client in ten lists all connections repeatedly; the others are idle. */
  'lists of connections': (socket, at) => {
    if (at % 10 === 0) askRepeatedly(socket, 'stats conns\r\n'.repeat(10), 'END\r\n')
  },
}

/** Starts a client, which reconnects if it is disconnected. */
async function begin(at) {
  const socket = await connect()
  socket.on('error', () => {})
  socket.on('close', () => setTimeout(() => begin(at).catch(() => {}), 100))
  KINDS[kind](socket, at)
}

for (let at = 0; at < count; at++) await begin(at)
process.stdout.write('ready\n')
setInterval(() => {}, 1_000)
