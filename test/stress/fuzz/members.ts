/**
 * Fuzzes the peer ports of simulated clusters with real traffic, mutated by byte or by number. A
 * sender without the key (`stranger`) must change nothing. A faulty member, whose messages are
 * authenticated, must not crash any process.
 */
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import { PeerTransport } from '../../../src/auth/peer-transport.ts'
import { headOf, KINDS, subkeyOf, unseal } from '../../../src/auth/seal.ts'
import type { Address } from '../../../src/io/io.ts'
import { encodeFrame, FrameDecoder } from '../../../src/protocol/cluster/frames.ts'
import { SmallCluster } from '../../simulation/harness/clusters/small-cluster.ts'
import { Host } from '../../simulation/harness/environment/host.ts'
import type { SimStream } from '../../simulation/harness/environment/network.ts'
import { Keyring } from '../../simulation/harness/faults/keyring.ts'
import { Dice } from '../../support/random.ts'
import { mutate, rawBytes } from './mutate.ts'

const INPUTS_PER_CLUSTER = 2_000
const WHO = ['stranger', 'member with a key', 'member without a key'] as const
const NUMBERS = [0, 1, 2, 17, 65_536, 2 ** 31, 2 ** 32, 2 ** 48, 2 ** 53 - 1, 2 ** 53, -1, 0.5]
const KEYS = new ClusterKeys(['key 1'])
const QUIET = { info: () => {}, warn: () => {}, error: () => {} }
const IGNORE = { onData: () => {}, onEnd: () => {}, onClose: () => {} }
const WORK =
  'set a 0 9 1\r\n1\r\nset b 0 0 1\r\n2\r\nincr b 1\r\ngat 9 a b c d\r\nlru_crawler mgdump all\r\n'

/** As latin1 text. */
interface Sample {
  readonly to: Address
  readonly text: string
  /** For a frame: its payload, and the first header of its stream. */
  readonly frame?: { readonly payload: string; readonly hello: string }
}

/** @throws Error with the seed and the last inputs. */
export async function fuzzMembers(firstSeed: number, count: number): Promise<void> {
  for (let seed = firstSeed, left = count; left > 0; seed++, left -= INPUTS_PER_CLUSTER) {
    const last: string[] = []
    await fuzzCluster(seed, Math.min(left, INPUTS_PER_CLUSTER), last).catch((error) => {
      throw new Error(`members, seed ${seed}: ${error.stack}\n${last.slice(-10).join('\n')}`)
    })
  }
}

async function fuzzCluster(seed: number, count: number, inputs: string[]): Promise<void> {
  const who = WHO[seed % WHO.length]
  const dice = new Dice(seed)
  const samples = new Samples()
  const prepare = ({ world, network, balancer, servers }: SmallCluster) => {
    if (who !== 'member without a key') new Keyring(world, network, true).isStopped = true
    network.onSent = (bytes, to, stream) => samples.add(Buffer.from(bytes), to, stream)
    for (const server of servers) {
      server.onFailure = (error) => {
        // A server is meant to stop when another process uses its ID.
        if (who === 'stranger' || !error.message.includes('is a copy of its data')) throw error
      }
    }
    balancer.onFailure = () => {
      throw new Error(`the load balancer has ended: ${balancer.lastFailure}`)
    }
  }
  const cluster = new SmallCluster(prepare, { segmentBytes: 1_000 }, seed, dice.pick([1, 1, 2]))
  const work = () => cluster.connect(dice.pick(cluster.servers)).send(WORK)
  await cluster.settle()
  cluster.leader?.stopCleanly(1_000)
  for (let turn = 0; turn < 20; turn++) await cluster.pass(150).then(work)
  await cluster.pass(1_000)
  cluster.network.onSent = null
  const stateOf = () =>
    JSON.stringify(cluster.servers.map(({ replica }) => [replica?.raft.term, replica?.raft.config]))
  const before = stateOf()

  cluster.network.unlimitedHosts.add('fuzzer')
  const io = new Host(cluster.world, cluster.network, 'fuzzer').boot()
  const transport = new PeerTransport(io, QUIET, who === 'member with a key' ? KEYS : undefined)
  const socket = await transport.bindDatagrams({ host: 'fuzzer', port: 1 }, (answer) => {
    if (who === 'stranger') throw new Error(`a sender without the key received ${answer}`)
  })
  for (let done = 1; done <= count; done++) {
    const isSealed = who === 'stranger' && dice.chance(0.5)
    const { to, text, frame } = isSealed ? dice.pick(samples.sealed) : samples.pick(dice)
    const corruptsPayload = frame?.payload && dice.chance(0.3)
    const head = corruptsPayload ? text : corrupt(text, dice)
    const payload = corruptsPayload ? corrupt(frame.payload, dice) : (frame?.payload ?? '')
    inputs.push(JSON.stringify([to.host, head, payload]))
    if (frame) {
      const hello = frame.hello.replace(/"stream":\d+/, `"stream":${1_000 + done}`)
      const stream = transport.connect(to, IGNORE)
      stream.writeAll([
        ...encodeFrame(hello),
        ...encodeFrame(head, [Buffer.from(payload, 'latin1')]),
      ])
      cluster.world.after(20, () => stream.destroy())
    } else socket.send(Buffer.from(head, 'latin1'), to)
    if (done % 100 === 0) work()
    await cluster.pass(1)
  }
  await cluster.pass(2_000)
  if (who === 'stranger' && stateOf() !== before)
    throw new Error('a sender without the key changed the cluster state')
}

function corrupt(text: string, dice: Dice): string {
  if (dice.chance(0.02)) return rawBytes(dice)
  const numbers = [...text.matchAll(/\b\d+\b/g)]
  if (numbers.length === 0 || dice.chance(0.4)) return mutate(text, dice)
  const { index, 0: digits } = dice.pick(numbers)
  const other = dice.chance(0.2) ? Number(digits) + dice.integer(-2, 2) : dice.pick(NUMBERS)
  return text.slice(0, index) + other + text.slice(index + digits.length)
}

/** Captured messages by type, so that rare types are drawn as often as common ones. */
class Samples {
  readonly sealed: Sample[] = []
  readonly #byType = new Map<string, Sample[]>()
  readonly #streams = new Map<SimStream, { readonly decoder: FrameDecoder; hello?: string }>()

  add(bytes: Buffer, to: Address, stream: SimStream | null): void {
    if (stream) return to.port === 6001 ? this.#addFrames(bytes, to, stream) : undefined
    const head = headOf(bytes)
    if (head) this.sealed.push({ to, text: bytes.toString('latin1') })
    if (head && head.kind !== KINDS.message) return
    const text = String(head ? unseal(subkeyOf(KEYS.first, head.sender), bytes) : bytes)
    this.#keep({ to, text }, text.split(' ')[4])
  }

  #addFrames(bytes: Buffer, to: Address, stream: SimStream): void {
    const known = this.#streams.get(stream) ?? { decoder: new FrameDecoder() }
    this.#streams.set(stream, known)
    known.decoder.push(bytes)
    for (let next = known.decoder.next(); next; next = known.decoder.next()) {
      known.hello ??= next.header
      const frame = { hello: known.hello, payload: next.payload.toString('latin1') }
      this.#keep({ to, text: next.header, frame }, next.header.split(' ')[0])
    }
    known.decoder.settle()
  }

  #keep(sample: Sample, word = ''): void {
    const type = /"type":"(\w+)"/.exec(sample.text)?.[1] ?? word
    this.#byType.set(type, [...(this.#byType.get(type) ?? []).slice(-30), sample])
  }

  pick(dice: Dice): Sample {
    return dice.pick(dice.pick([...this.#byType.values()]))
  }
}
