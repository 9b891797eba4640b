/** Pipelines of the binary protocol with quiet requests, for keys of all shards. */
import { expect, test } from 'vitest'
import { readReplyPacket, requestPacket, word } from '../../support/protocol/packets.ts'
import { CLIENT_PORT } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { Host } from '../harness/environment/host.ts'

const OPCODE = { set: 1, add: 2, delete: 4, noop: 10, getk: 12, getkq: 13, setq: 17, addq: 18 }
const QUIET_DELETE = 20
const APPENDQ = 25
const [OK, MISSING, EXISTS, NOT_STORED] = [0, 1, 2, 5]
const NO_FLAGS = word(0) + word(0)

test.each(chosenSeeds(1))('quiet binary pipelines work across shards: seed %d', async (seed) => {
  const cluster = new SmallCluster(() => {}, {}, seed, 2 + (seed % 2))
  const { world, network, servers } = cluster
  await cluster.settle()
  await cluster.pass(3_000)
  const io = new Host(world, network, 'client').boot()
  let got = ''
  const stream = io.network.connect(
    { host: world.pick(servers).host.name, port: CLIENT_PORT },
    {
      onData: (chunk) => {
        got += chunk.toString('latin1')
      },
      onEnd: () => {},
      onClose: () => {},
    },
  )
  const items = new Map<string, string>()
  const keys = Array.from({ length: world.pick([3, 40, 400]) }, (_, at) => `key-${at}`)
  let opaque = 0
  for (let round = 0; round < 30; round++) {
    const expected: string[] = []
    let request = ''
    const ask = (opcode: number, key: string, status: number | null, value = '', extras = '') => {
      opaque++
      request += requestPacket(opcode, { key, opaque, extras, value })
      if (status !== null) expected.push(`${opaque} ${opcode} ${status}`)
    }
    const count = world.integer(1, 300)
    for (let nth = 0; nth < count; nth++) {
      const key = world.pick(keys)
      const has = items.get(key)
      const value = `${opaque}`.padEnd(world.chance(0.1) ? 9_000 : 1, '.')
      switch (world.integer(0, 6)) {
        case 0:
          ask(OPCODE.setq, key, null, value, NO_FLAGS)
          items.set(key, value)
          break
        case 1:
          ask(OPCODE.set, key, OK, value, NO_FLAGS)
          items.set(key, value)
          break
        case 2:
          ask(OPCODE.addq, key, has === undefined ? null : EXISTS, value, NO_FLAGS)
          if (has === undefined) items.set(key, value)
          break
        case 3:
          ask(QUIET_DELETE, key, has === undefined ? MISSING : null)
          items.delete(key)
          break
        case 4:
          ask(APPENDQ, key, has === undefined ? NOT_STORED : null, '+')
          if (has !== undefined) items.set(key, `${has}+`)
          break
        case 5:
          ask(OPCODE.getk, key, has === undefined ? MISSING : OK)
          if (has !== undefined) expected.push(`${expected.pop()} ${key} ${has}`)
          break
        default:
          ask(OPCODE.getkq, key, has === undefined ? null : OK)
          if (has !== undefined) expected.push(`${expected.pop()} ${key} ${has}`)
      }
    }
    ask(OPCODE.noop, '', OK)
    got = ''
    for (let at = 0; at < request.length;) {
      const end = at + world.integer(1, world.chance(0.5) ? 1_000 : 100_000)
      stream.write(request.slice(at, end))
      if (world.chance(0.5)) await cluster.pass(world.between(0, 3))
      at = end
    }
    if (world.chance(0.3)) {
      stream.pause()
      await cluster.pass(world.between(0, 500))
      stream.resume()
    }
    const replies: string[] = []
    let at = 0
    const isDone = () => {
      for (let next = readReplyPacket(got, at); next; next = readReplyPacket(got, at)) {
        const { opcode, status, key, value } = next.reply
        const isFound = status === OK && (opcode === OPCODE.getk || opcode === OPCODE.getkq)
        const found = isFound ? ` ${key} ${value}` : ''
        replies.push(`${next.reply.opaque} ${opcode} ${status}${found}`)
        at = next.end
      }
      return replies.at(-1)?.startsWith(`${opaque} `) ?? false
    }
    await world.runFor(20_000, isDone)
    expect(replies.map((reply) => reply.slice(0, 60))).toEqual(
      expected.map((reply) => reply.slice(0, 60)),
    )
    expect(replies).toEqual(expected)
  }
})
