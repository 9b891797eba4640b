/** The choice of a member's peer address. */
import { expect, test } from 'vitest'
import {
  type AddressFacts,
  chooseAddress,
  likelyAddresses,
  type PreferredHost,
} from '../../../../../src/server/discovery/token/address-rules.ts'

const [OLD, NEW, PEER, LAN, VPN] = [
  '10.0.0.1',
  '10.0.0.21',
  '10.0.0.2',
  '192.168.1.5',
  '100.64.0.1',
]
const [PUBLIC, OTHER_PUBLIC] = ['203.0.113.1', '203.0.113.2']

function lost(host: string): PreferredHost {
  return { host, ips: [host], isOwn: false, mayBeForwarded: false }
}

function forwarded(host: string): PreferredHost {
  return { ...lost(host), mayBeForwarded: true }
}

/** The machine has these addresses, and each leads to a member. */
function via(...own: string[]): Partial<AddressFacts> {
  return { own, routes: own.map((from) => ({ from, to: PEER })) }
}

const UNRESOLVED = { ...forwarded('web1'), ips: [] }

test.each<[situation: string, facts: Partial<AddressFacts>, advertised?: string, bound?: string]>([
  ['the preferred address', { preferred: { ...lost(OLD), isOwn: true }, ...via(LAN) }, OLD],
  ['a new lease', { preferred: lost(OLD), ...via(NEW) }, NEW],
  ['a new lease without routes', { preferred: lost(OLD), own: [PUBLIC, NEW] }, NEW],
  ['a new public lease', { preferred: lost(OTHER_PUBLIC), ...via(PUBLIC) }, PUBLIC],
  ['a public lease after a gap', { recorded: [OTHER_PUBLIC, LAN], ...via(PUBLIC) }, PUBLIC],
  ['no obvious substitute', { preferred: lost(OLD), own: [LAN, NEW] }],
  ['a late private network', { preferred: lost(OLD), ...via(PUBLIC) }],
  ['a late VPN', { recorded: [VPN], ...via(PUBLIC) }],
  ['a late private IPv6 network', { recorded: ['fd00::1'], ...via('2001:db8::1') }],
  ['late DHCP', { recorded: [OLD], ...via('169.254.3.4') }],
  ['a late given address', { preferred: forwarded(OLD), ...via(PUBLIC) }],
  ['no network yet', { preferred: forwarded(OLD) }],
  ['several routes', { recorded: [OLD], ...via(LAN, OLD) }, OLD],
  ['a better route than at the boot', { recorded: [LAN], ...via(VPN), own: [LAN, VPN] }, VPN],
  ['a joiner before its private network', via(PUBLIC)],
  ['a joiner of a public cluster', { routes: [{ from: PUBLIC, to: OTHER_PUBLIC }] }, PUBLIC],
  ['public NAT', { preferred: forwarded(PUBLIC), ...via(LAN) }, PUBLIC, '0.0.0.0'],
  ['private NAT', { preferred: forwarded(OLD), ...via(LAN) }, OLD, '0.0.0.0'],
  ['NAT and a public interface', { preferred: forwarded(OLD), ...via(PUBLIC, LAN) }, OLD, LAN],
  ['a late name', { preferred: UNRESOLVED, ...via(OLD) }, 'web1', OLD],
  ['a late name and a late network', { preferred: UNRESOLVED, ...via(PUBLIC) }],
])('%s', (...[, facts, advertised, bound = advertised]) => {
  const choice = chooseAddress({ preferred: null, recorded: [], own: [], routes: [], ...facts })
  expect(choice).toEqual(advertised ? { advertised, bound } : null)
})

test.each([
  [[PUBLIC, VPN], [VPN]],
  [[PUBLIC, VPN, LAN], [LAN]],
  [['100.63.0.1', '100.127.0.1', '100.128.0.1'], ['100.127.0.1']],
  [['fe80::1', '2001:db8::1', 'fd00::1'], ['fd00::1']],
  [['169.254.3.4', 'fd00::1', PUBLIC], [PUBLIC]],
])('of %j, invite prefers %j', (own, likely) => {
  expect(likelyAddresses(own)).toEqual(likely)
})
