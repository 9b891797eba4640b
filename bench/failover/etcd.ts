/** Three etcd members with default settings, each on its own machine. */
import { type ChildProcess, spawn } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Machine } from '../../test/stress/torture/netns.ts'
import { eventually } from '../../test/support/eventually.ts'
import { kill, makeDirectory } from '../../test/support/processes.ts'
import { atEnd } from '../ending.ts'
import { READY_MS } from '../systems/programs.ts'
import { type Client, type Member, type System, VALUE } from './system.ts'

/** etcd holds a request that it has forwarded to a dead leader for 7 s, so its clients send it again. */
const RESEND_MS = 250
const RESENDS_MAX = 40

interface Reply {
  readonly header: { readonly member_id: string }
  readonly leader?: string
  readonly raftTerm?: string
  readonly count?: string
}

const clientUrlOf = ({ place }: Machine) => `http://${place.cip}:2379`
const peerUrlOf = ({ place }: Machine) => `http://${place.sip}:2380`

export async function startEtcd(available: readonly Machine[]): Promise<System> {
  const machines = available.slice(0, 3)
  const directory = makeDirectory()
  const members = machines.map((machine) => memberOn(machine, machines, directory))
  const stop = atEnd(async () => {
    await Promise.all(members.map((member) => member.kill()))
    await rm(directory, { recursive: true, force: true })
  })
  for (const member of members) member.start()

  const findLeader = async () => {
    const all = await Promise.all(
      machines.map((machine) => post(machine, 'maintenance/status', {})),
    )
    const leaders = members.filter((_, at) =>
      all.every(({ leader }) => leader === all[at]?.header.member_id),
    )
    return leaders.length === 1 && { leaders, terms: Number(all[0]?.raftTerm) }
  }
  const settle = () => eventually('a leader of etcd', findLeader, READY_MS)
  await settle()
  const entrances = members.map((member, at) => {
    return { name: `member ${at + 1}`, member, open: () => clientOf(member.machine) }
  })
  return { members, entrances, hasCache: false, settle, stop }
}

function memberOn(machine: Machine, all: readonly Machine[], directory: string): Member {
  const settings = {
    name: machine.namespace,
    'data-dir': join(directory, machine.namespace),
    'listen-client-urls': clientUrlOf(machine),
    'advertise-client-urls': clientUrlOf(machine),
    'listen-peer-urls': peerUrlOf(machine),
    'initial-advertise-peer-urls': peerUrlOf(machine),
    'initial-cluster': all.map((each) => `${each.namespace}=${peerUrlOf(each)}`).join(),
  }
  const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
  const [program = '', ...args] = [...machine.place.command, 'etcd', ...flags]
  let child: ChildProcess | null = null
  return {
    machine,
    start() {
      child = spawn(program, args, { stdio: 'ignore' })
    },
    kill: () => kill(child),
    signal: (name) => child?.kill(name),
    hasBackedOff: async () => false,
  }
}

function clientOf(machine: Machine): Client {
  return {
    set: (key) => post(machine, 'kv/put', { key: btoa(key), value: btoa(VALUE) }),
    has: async (key) => (await post(machine, 'kv/range', { key: btoa(key) })).count === '1',
    close: () => {},
  }
}

async function post(machine: Machine, path: string, fields: object): Promise<Reply> {
  const request = { method: 'POST', body: JSON.stringify(fields) }
  for (let left = RESENDS_MAX; ; left--) {
    const signal = AbortSignal.timeout(RESEND_MS)
    try {
      const response = await fetch(`${clientUrlOf(machine)}/v3/${path}`, { ...request, signal })
      if (!response.ok) throw new Error(await response.text())
      return (await response.json()) as Reply
    } catch (error) {
      if (!signal.aborted || left === 0) throw error
    }
  }
}
