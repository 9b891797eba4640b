/**
 * A get and a set through each interface of a single server. The peer is memcached on a plain connection,
 * unless it has the same interface. That of HTTP is bare-http.ts. The rows of the proxy count its CPU time
 * and the server's, and those of the library count this process too.
 */
import { writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { makePair } from '../../test/support/auth/certificates.ts'
import { placeOf, programOf } from '../../test/support/other-build.ts'
import { freePorts } from '../../test/support/ports.ts'
import { atEnd } from '../ending.ts'
import { connectLibrary } from '../failover/clients.ts'
import { ask, Programs } from '../systems/programs.ts'
import { startProxy } from '../systems/proxies.ts'
import { Link } from './link.ts'
import { setOf } from './requests.ts'
import { serverOf, startReference, TAKEOVER_FLAGS } from './setups.ts'
import type { Caller, Load } from './turns.ts'

const HOST = '127.0.0.1'
const LOGIN = 'site secret'
const KEY_COUNT = 100
const SIZES = { '100 bytes': 100, '100 kB': 100_000 }
const NAMES = [
  'TCP',
  'Unix socket',
  'New connection',
  'TLS, login',
  'Proxy',
  'Library',
  'HTTP',
] as const

type Verb = 'get' | 'set'
interface Interface {
  readonly pids: readonly number[]
  open(verb: Verb, value: string): Promise<Caller>
}
type Interfaces = Record<(typeof NAMES)[number], Interface>

const keyOf = (number: number, value: string): string =>
  `page:${value.length}:${number % KEY_COUNT}`

/** @returns the rows, each with the peer's load first. */
export async function startInterfaces(
  builds: readonly string[],
): Promise<{ name: string; loads: Load[] }[]> {
  const systems = [await startPeers()]
  for (const build of builds) systems.push(await startBuild(build))
  const rows = []
  for (const name of NAMES) {
    for (const [size, bytes] of Object.entries(SIZES)) {
      const value = 'x'.repeat(bytes)
      for (const system of systems) await storeValues(system[name], value)
      for (const verb of ['get', 'set'] as const) {
        const loads = systems.map(({ [name]: { pids, open } }) => {
          return { pids, requestsPerCall: 1, open: () => open(verb, value) }
        })
        rows.push({ name: `${name}: ${verb}, ${size}`, loads })
      }
    }
  }
  return rows
}

async function storeValues({ open }: Interface, value: string): Promise<void> {
  const caller = await open('set', value)
  for (let number = 0; number < KEY_COUNT; number++) await caller.call(number)
  await caller.close()
}

async function startPeers(): Promise<Interfaces> {
  const { port, pid } = await startReference()
  const [programs, httpPort] = [new Programs(), await freePorts(1)]
  programs.start('http', process.execPath, () => [
    join(import.meta.dirname, 'bare-http.ts'),
    httpPort,
  ])
  const probe = 'GET / HTTP/1.0\r\n\r\n'
  await programs.ready('it listens', () => ask({ host: HOST, port: httpPort }, probe, /\r\n\r\n/))
  const openLink = (): Promise<Link> => Link.open(connect(port, HOST))
  const tcp = overLinks([pid], openLink)
  return {
    TCP: tcp,
    'Unix socket': tcp,
    'New connection': overNewLinks([pid], openLink),
    'TLS, login': tcp,
    Proxy: tcp,
    Library: overLinks([pid, process.pid], openLink),
    HTTP: overHttp(programs.pidOf('http'), httpPort),
  }
}

async function startBuild(build: string): Promise<Interfaces> {
  const programs = new Programs()
  const [path, users] = [join(programs.directory, 'socket'), join(programs.directory, 'users')]
  const { certPath, keyPath, cert } = makePair(programs.directory, 'server')
  writeFileSync(users, `${LOGIN.replace(' ', ':')}\n`, { mode: 0o600 })
  const port = await freePorts(3)
  const [httpPort, tlsPort] = [port + 1, port + 2]
  const serve = (name: string, ...flags: (string | number)[]): number => {
    programs.start(name, process.execPath, (directory) => {
      return [programOf(build), 'serve', '--data', directory, ...flags, ...TAKEOVER_FLAGS]
    })
    return programs.pidOf(name)
  }
  const secured = ['-Y', users, '--tls-cert', certPath, '--tls-key', keyPath]
  const pid = serve('plain', '-p', port, '--hport', httpPort)
  const socketPid = serve('unix', '-s', path, '--hport', 0)
  const tlsPid = serve('tls', '-p', tlsPort, '--hport', 0, ...secured)

  const opener = (connectTo: () => Socket) => () => Link.open(connectTo())
  const [openTcp, openUnix] = [opener(() => connect(port, HOST)), opener(() => connect(path))]
  const openTls = async (): Promise<Link> => {
    const link = await Link.open(connectTls({ host: HOST, port: tlsPort, ca: cert }))
    await link.ask(Buffer.from(setOf('login', LOGIN)), 1)
    return link
  }
  for (const open of [openTcp, openUnix, openTls])
    (await programs.ready('it listens', open)).close()
  const servers = [{ host: HOST, port }]
  const proxy = await serverOf(await startProxy('proxy', { servers }, placeOf(build)))
  return {
    TCP: overLinks([pid], openTcp),
    'Unix socket': overLinks([socketPid], openUnix),
    'New connection': overNewLinks([pid], openTcp),
    'TLS, login': overLinks([tlsPid], openTls),
    Proxy: overLinks(
      [pid, proxy.pid],
      opener(() => connect(proxy.port, HOST)),
    ),
    Library: await overLibrary(pid, build, port),
    HTTP: overHttp(pid, httpPort),
  }
}

function askOn(link: Link, verb: Verb, key: string, value: string): Promise<void> {
  if (verb === 'get') return link.ask(Buffer.from(`get ${key}\r\n`), 3)
  return link.ask(Buffer.from(setOf(key, value), 'latin1'), 1)
}

function overLinks(pids: readonly number[], openLink: () => Promise<Link>): Interface {
  const open = async (verb: Verb, value: string): Promise<Caller> => {
    const link = await openLink()
    const call = (number: number) => askOn(link, verb, keyOf(number, value), value)
    return { call, close: () => link.close() }
  }
  return { pids, open }
}

function overNewLinks(pids: readonly number[], openLink: () => Promise<Link>): Interface {
  const open = async (verb: Verb, value: string): Promise<Caller> => {
    const call = async (number: number): Promise<void> => {
      const link = await openLink()
      await askOn(link, verb, keyOf(number, value), value)
      link.close()
    }
    return { call, close: () => {} }
  }
  return { pids, open }
}

/** All callers share one client, as in an application. */
async function overLibrary(pid: number, build: string, port: number): Promise<Interface> {
  const client = await connectLibrary(build, { servers: [`${HOST}:${port}`] })
  atEnd(() => client.close())
  const open = async (verb: Verb, value: string): Promise<Caller> => {
    const call = (number: number) =>
      verb === 'get' ? client.get(keyOf(number, value)) : client.set(keyOf(number, value), value)
    return { call, close: () => {} }
  }
  return { pids: [pid, process.pid], open }
}

function overHttp(pid: number, port: number): Interface {
  const open = async (verb: Verb, value: string): Promise<Caller> => {
    const agent = new Agent({ keepAlive: true })
    const [method, body] = verb === 'get' ? ['GET', ''] : ['PUT', value]
    const call = (number: number) =>
      new Promise((resolve, reject) => {
        const path = `/v1/keys/${keyOf(number, value)}`
        request({ host: HOST, port, agent, method, path }, (response) => {
          if (Number(response.statusCode) >= 300)
            reject(new Error(`${path}: ${response.statusCode}`))
          response.resume().on('end', resolve)
        })
          .on('error', reject)
          .end(body)
      })
    return { call, close: () => agent.destroy() }
  }
  return { pids: [pid], open }
}
