/**
 * Holds the clients of a local server with nftables.
 *
 * The rules apply only to the ports in a set whose elements expire. So the kernel ends a hold by itself,
 * whatever happens to the process that has begun it.
 */
import { type Address, isWildcardAddress } from './io.ts'
import { runProgram } from './run-program.ts'
import type { HostFirewall, PortHold } from './service-host.ts'

const NFT = '/usr/sbin/nft'
const TABLE = 'table inet raftcached'
/** Declaring the table first lets the deletion succeed if there is none. */
const RELEASE_SCRIPT = `${TABLE}; delete ${TABLE}`
/** Ends a hold, as the command line of a unit. */
export const RELEASE_COMMAND = `${NFT} '${RELEASE_SCRIPT}'`

export const FIREWALL: HostFirewall = {
  canHoldPorts: (listeners) =>
    runProgram(NFT, '--check', holdScript({ listeners, exempt: [], forMs: 1 })).then(
      () => true,
      () => false,
    ),
  async holdPorts(hold) {
    await runProgram(NFT, holdScript(hold))
  },
  async releasePorts() {
    await runProgram(NFT, RELEASE_SCRIPT).catch(() => {}) // without nftables, nothing is held
  },
}

/**
 * One transaction, which replaces an earlier hold without a gap. A client repeats its dropped packets.
 * A reply resets the server's socket, or else the kernel would deliver that reply after the hold.
 */
function holdScript({ listeners, exempt, forMs }: PortHold): string {
  const ports = [...new Set(listeners.map(({ port }) => `${port} timeout ${forMs}ms`))]
  const chain = (hook: string, server: Side, client: Side, verdict: string): string[] => [
    `chain ${hook} {`,
    `type filter hook ${hook} priority -10;`,
    ...exempt.map((end) => `${matchOf(end, client)} accept;`),
    ...listeners.map((end) => `${matchOf(end, server)} tcp ${server}port @held ${verdict};`),
    '};',
  ]
  return [
    `${RELEASE_SCRIPT};`,
    `${TABLE} {`,
    `set held { type inet_service; flags timeout; elements = { ${ports.join(', ')} }; };`,
    ...chain('input', 'd', 's', 'drop'),
    ...chain('output', 's', 'd', 'reject with tcp reset'),
    '}',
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
