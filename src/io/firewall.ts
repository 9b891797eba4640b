/**
 * Holds the clients of a local server with nftables.
 *
 * Each phase of a hold is a set with one element, which expires. So the kernel ends a hold by itself,
 * whatever happens to the process that has begun it.
 *
 * - `draining`: the replies that are under way may leave.
 * - `held`: requests and new connections are dropped, and the clients repeat them. A reply ends the hold,
 *   because the server has executed a request late. But a dropped request also carries the acknowledgement
 *   of the previous reply, which the server then repeats. So replies to `waiting` clients are dropped.
 * - `final`: the server is about to be killed. A reply resets the server's socket, or else the kernel
 *   would deliver that reply after the hold.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Address, isWildcardAddress } from './io.ts'
import { runProgram } from './run-program.ts'
import type { HostFirewall, PortHold } from './service-host.ts'

const NFT = '/usr/sbin/nft'
const TABLE = 'inet raftcached'
const DRAIN_MS = 30
/** The kernel rounds a timeout up to its tick. */
const TICK_MS = 10
/** The last packet of a message has the flag PSH, and the others are longer than any packet without data. */
const DATA_MATCHES = ['tcp flags & psh != 0', 'meta length > 200']
/** Declaring the table first lets the deletion succeed if there is none. */
const RELEASE_SCRIPT = `table ${TABLE}; delete table ${TABLE}`

/** Ends a hold, as the command line of a unit. */
export const RELEASE_COMMAND = `${NFT} '${RELEASE_SCRIPT}'`
/** Likewise begins the final phase. It fails if the hold has ended early, and succeeds if there is none. */
export const FINALIZE_COMMAND = `sh -c '${NFT} "${renewScript('final', 60_000)}" 2>/dev/null || ! ${NFT} list table ${TABLE} >/dev/null 2>&1'`

export const FIREWALL: HostFirewall = {
  canHoldPorts: (listeners) => succeeds('--check', holdScript({ listeners, exempt: [], forMs: 1 })),
  async holdPorts(hold) {
    await runProgram(NFT, holdScript(hold))
    await sleep(DRAIN_MS + TICK_MS)
  },
  extendHold: (forMs) => succeeds(renewScript('held', forMs)),
  async releasePorts() {
    await succeeds(RELEASE_SCRIPT) // without nftables, nothing is held
  },
}

function succeeds(...args: string[]): Promise<boolean> {
  return runProgram(NFT, ...args).then(
    () => true,
    () => false,
  )
}

/** One transaction, which fails if the element of `held` is gone. */
function renewScript(phase: 'held' | 'final', forMs: number): string {
  return `delete element ${TABLE} held { tcp }; add element ${TABLE} ${phase} { tcp timeout ${forMs}ms }`
}

function holdScript({ listeners, exempt, forMs }: PortHold): string {
  const during = (phase: string, server: Side, rules: readonly string[]): string[] =>
    rules.flatMap((rule) =>
      listeners.map((end) => `${matchOf(end, server)} meta l4proto @${phase} ${rule};`),
    )
  const spare = (client: Side): string[] => exempt.map((end) => `${matchOf(end, client)} accept;`)
  const ofData = (verdict: string): string[] => DATA_MATCHES.map((match) => `${match} ${verdict}`)
  return [
    `${RELEASE_SCRIPT};`,
    `table ${TABLE} {`,
    ...['draining', 'held', 'final'].map(
      (phase) => `set ${phase} { type inet_proto; size 2; flags dynamic, timeout; };`,
    ),
    'set waiting { type inet_service; size 65535; flags dynamic; };',
    'chain input { type filter hook input priority -10;',
    ...during('final', 'd', ['tcp flags & rst == 0 drop']),
    ...spare('s'),
    ...during('held', 'd', [
      'tcp flags & syn != 0 drop',
      ...ofData('add @waiting { tcp sport } drop'),
    ]),
    '};',
    'chain output { type filter hook output priority -10;',
    ...during('final', 's', ofData('reject with tcp reset')),
    ...spare('d'),
    ...during('draining', 's', ['accept']),
    ...during('held', 's', ofData('tcp dport @waiting drop')),
    ...during('held', 's', ofData('delete @held { meta l4proto }')),
    '}; };',
    `add element ${TABLE} draining { tcp timeout ${DRAIN_MS}ms };`,
    `add element ${TABLE} held { tcp timeout ${forMs}ms }`,
  ].join(' ')
}

/** The source or the destination of a packet. */
type Side = 's' | 'd'

function matchOf({ host, port }: Address, side: Side): string {
  const [family, header] = host.includes(':') ? ['ipv6', 'ip6'] : ['ipv4', 'ip']
  const address = isWildcardAddress(host)
    ? `meta nfproto ${family}`
    : `${header} ${side}addr ${host}`
  return `${address} tcp ${side}port ${port}`
}
