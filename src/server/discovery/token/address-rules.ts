/** Decides which address a member of a token cluster advertises, and where it listens. Pure. */
import { isLoopback } from '../../../io/io.ts'

const IP = /^[\d.]+$|:/
const PRIVATE = /^(10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|f[cd][\da-f]{2}:)/
/** 100.64.0.0/10, which VPNs such as Tailscale use. */
const SHARED = /^100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\./
/** A machine has such an address while it waits for DHCP. */
const LINK_LOCAL = /^(169\.254\.|fe80:)/

/** The host in `--sip`, or else the member's own host in its token. */
export interface PreferredHost {
  readonly host: string
  /** Empty while a name does not resolve. */
  readonly ips: readonly string[]
  readonly isOwn: boolean
  /** Whether NAT may lead from that host to this machine. */
  readonly mayBeForwarded: boolean
}

export interface AddressFacts {
  readonly preferred: PreferredHost | null
  /** The member's host in its stored configuration, and then the host that it has advertised last. */
  readonly recorded: readonly string[]
  /** See `HostNetwork.ownAddresses`. */
  readonly own: readonly string[]
  /** The source address of packets to each other member. */
  readonly routes: readonly { readonly from: string; readonly to: string }[]
}

export interface AddressChoice {
  readonly advertised: string
  readonly bound: string
}

/** @returns null if the member must wait for an address. */
export function chooseAddress(facts: AddressFacts): AddressChoice | null {
  const { preferred } = facts
  if (preferred?.isOwn) return { advertised: preferred.host, bound: preferred.host }
  const substitute = substituteOf(facts)
  // The other members may resolve a name that this machine cannot resolve yet.
  const staysAdvertised = preferred && (preferred.mayBeForwarded || preferred.ips.length === 0)
  if (!staysAdvertised) return substitute ? { advertised: substitute, bound: substitute } : null
  const bound = wildcardFor(preferred, facts.own) ?? substitute
  return bound ? { advertised: preferred.host, bound } : null
}

/**
 * The address in place of a preferred host that the machine lacks: the source of a route to another
 * member, or else the recorded address, or else the only likely address. It is public only if the
 * former address was or, without a former address, if the other member's is.
 */
function substituteOf({ preferred, recorded, own, routes }: AddressFacts): string | undefined {
  // A substitute from a gap between two leases must not decide which kind of address may follow.
  const former = preferred?.ips.length
    ? preferred.ips
    : recorded.filter((host) => IP.test(host)).slice(0, 1)
  const mayUse = (ip: string, models: readonly string[]): boolean =>
    !LINK_LOCAL.test(ip) && (!isPublic(ip) || (models.length > 0 && models.every(isPublic)))
  const routed = routes
    .filter(({ from, to }) => mayUse(from, former.length > 0 ? former : [to]))
    .map(({ from }) => from)
  if (routed.length > 0) return recorded.find((host) => routed.includes(host)) ?? routed[0]
  if (!preferred && recorded.length === 0) return undefined
  const likely = likelyAddresses(own.filter((ip) => mayUse(ip, former)))
  return recorded.find((host) => own.includes(host)) ?? (likely.length > 1 ? undefined : likely[0])
}

/** NAT may deliver to any interface. But a private address may just be late, and must open no public port. */
function wildcardFor({ host, ips }: PreferredHost, own: readonly string[]): string | undefined {
  const exposed = own.filter((ip) => isIpv6(host) || !isIpv6(ip))
  const isSafe = ips.every(isPublic) || (exposed.length > 0 && !exposed.some(isPublic))
  if (ips.length === 0 || !isSafe) return undefined
  return isIpv6(host) ? '::' : '0.0.0.0'
}

/** The addresses by which other machines would most likely reach a machine that has these addresses. */
export function likelyAddresses(own: readonly string[]): string[] {
  const preferences: ((ip: string) => boolean)[] = [
    (ip) => !isIpv6(ip),
    (ip) => PRIVATE.test(ip),
    (ip) => SHARED.test(ip),
  ]
  return preferences.reduce(
    (ips, isPreferred) => (ips.some(isPreferred) ? ips.filter(isPreferred) : ips),
    own.filter((ip) => !LINK_LOCAL.test(ip)),
  )
}

function isPublic(ip: string): boolean {
  const isInternal = isLoopback(ip) || [PRIVATE, SHARED, LINK_LOCAL].some((range) => range.test(ip))
  return IP.test(ip) && !isInternal
}

function isIpv6(ip: string): boolean {
  return ip.includes(':')
}
