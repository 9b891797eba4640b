/**
 * The network between the machines: every packet from or to `REMOTE_HOST` passes through wire.c.
 * That changes the routing rules, so the benchmark runs in a network namespace of its own.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { kill } from '../../test/support/processes.ts'
import { ROOT } from '../../test/support/root.ts'
import { atEnd } from '../ending.ts'
import { isInNewNamespace } from '../namespace.ts'

export const REMOTE_HOST = '127.9.0.1'

const ADD_DEVICE = 'ip tuntap add wire mode tun'
/** Rule 10 matches a packet only when it is sent. Rule 20 delivers the packet when it returns. */
const SETUP = `
  ip link set lo up
  ${ADD_DEVICE}
  ip link set wire mtu 65000 up
  for setting in route_localnet=1 accept_local=1 rp_filter=0; do
    sysctl -qw net.ipv4.conf.all.$setting net.ipv4.conf.wire.$setting
  done
  ip route add 127.0.0.0/8 dev wire src ${REMOTE_HOST} table 9
  ip rule add pref 10 iif lo from ${REMOTE_HOST} lookup 9
  ip rule add pref 10 iif lo to ${REMOTE_HOST} lookup 9
  ip rule add pref 20 lookup local
  ip rule del pref 0`

export interface Wire {
  /** Delays each packet by half of this time. */
  setRoundTrip(ms: number): Promise<void>
}

export function canCreateWire(): boolean {
  return spawnSync('unshare', ['--net', 'sh', '-c', `hash cc sysctl && ${ADD_DEVICE}`]).status === 0
}

/** The wire starts without a delay. @param directory Receives the compiled program. */
export async function startWire(directory: string): Promise<Wire> {
  if (!isInNewNamespace()) throw new Error('the wire needs a new network namespace')
  const program = join(directory, 'wire')
  execFileSync('cc', ['-O2', '-o', program, join(ROOT, 'bench/pages/wire.c')])
  execFileSync('sh', ['-ec', SETUP])
  // A real network does not wait for a free core.
  const child = spawn('nice', ['-n', '-20', program], { stdio: ['pipe', 'pipe', 'inherit'] })
  atEnd(() => kill(child))
  child.stdin.on('error', () => {}) // reported as a missing confirmation
  const confirmations = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const setRoundTrip = async (ms: number): Promise<void> => {
    child.stdin.write(`${Math.round((ms * 1e6) / 2)}\n`)
    const { done } = await confirmations.next()
    if (done) throw new Error('the program that delays packets has exited')
  }
  await setRoundTrip(0)
  return { setRoundTrip }
}
