/**
 * The network between the machines: every packet from or to `REMOTE_HOST` passes through wire.c.
 * That changes the routing rules, so the benchmark runs in a network namespace of its own.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Machine } from '../../test/stress/torture/netns.ts'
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
  return runWire(compileWire(directory), SETUP, [])
}

/** Delays what each machine sends to its peers, by half of the round trip. */
export async function delayPeerLinks(
  directory: string,
  machines: readonly Machine[],
  roundTripMs: number,
): Promise<void> {
  const program = compileWire(directory)
  for (const { place } of machines) {
    const wire = await runWire(program, peerSetupOf(place.sip), place.command)
    await wire.setRoundTrip(roundTripMs)
  }
}

/** A packet that returns from the wire is forwarded to the peer link. */
function peerSetupOf(address: string): string {
  return `
    ${ADD_DEVICE}
    ip link set wire up
    sysctl -qw net.ipv4.ip_forward=1
    for setting in accept_local=1 rp_filter=0; do
      sysctl -qw net.ipv4.conf.all.$setting net.ipv4.conf.wire.$setting
    done
    ip route add default dev wire src ${address} table 9
    ip rule add pref 10 iif lo to ${address}/24 lookup 9`
}

function compileWire(directory: string): string {
  const program = join(directory, 'wire')
  execFileSync('cc', ['-O2', '-o', program, join(ROOT, 'bench/pages/wire.c')])
  return program
}

/** @param prefix The command that enters the machine's network namespace. */
async function runWire(program: string, setup: string, prefix: readonly string[]): Promise<Wire> {
  execFileSync('env', [...prefix, 'sh', '-ec', setup])
  // A real network does not wait for a free core.
  const args = ['-n', '-20', ...prefix, program]
  const child = spawn('nice', args, { stdio: ['pipe', 'pipe', 'inherit'] })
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
