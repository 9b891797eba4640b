/** Bugs in how the members of a token cluster choose addresses and find each other. */
import type { Bugs } from '../plant.ts'

export const ADDRESS_BUGS: Bugs = {
  'token-late-link-local': {
    what: 'a member takes a link-local address while it waits for DHCP',
    plan: ['token', 'late address'],
    trips: 'no link-local address is chosen',
    edit: ['server/discovery/token/address-rules.ts', '!LINK_LOCAL.test(ip) && ', ''],
  },
  'token-vacant-kept': {
    what: 'a new machine insists on the given address of a machine that is gone',
    plan: ['token', 'vacant address'],
    edit: [
      'server/discovery/token/await-admission.ts',
      'choice.advertised === choice.bound',
      'true',
    ],
  },
  'token-outdated': {
    what: 'a machine with a lost disk asks only the members in its token',
    plan: ['token', 'lost disk'],
    edit: ['server/discovery/token/join-checks.ts', 'seekers = [leader]', 'seekers = []'],
  },
  'token-late-goes-public': {
    what: 'a member replaces a late private address with a public address',
    plan: ['token', 'late address'],
    trips: 'a private member opens no public port',
    edit: ['server/discovery/token/address-rules.ts', '!isPublic(ip) ||', 'true ||'],
  },
  'token-late-wildcard': {
    what: 'a member that lacks its given private address listens on all interfaces',
    plan: ['token', 'late address'],
    edit: ['server/discovery/token/address-rules.ts', '|| !isSafe', ''],
  },
  'token-lease-ignored': {
    what: 'a running member keeps an address that its machine has lost',
    plan: ['token', 'new leases'],
    edit: ['server/discovery/token/address-watch.ts', 'await this.#isWorking()', 'this.#binding'],
  },
  'token-lease-taken-for-nat': {
    what: 'a member forgets that its given address was direct',
    plan: ['token', 'new leases'],
    edit: ['server/discovery/token/address-watch.ts', 'if (ownAddress.isDirect)', 'if (false)'],
  },
  'token-hints-ignored': {
    what: 'members that have moved do not learn of each other through a third member',
    plan: ['token', 'new leases', 'over three servers'],
    edit: ['server/discovery/token/token-link.ts', '...hints, ', ''],
  },
  'token-exchange-unannounced': {
    what: 'a member announces itself only at the addresses in its log',
    plan: ['token', 'exchanged addresses'],
    edit: ['server/discovery/token/token-link.ts', 'this.#meet(seek, from)', ''],
  },
  'token-renumbering-unread': {
    what: 'a running member ignores a new token',
    plan: ['token', 'renumbering'],
    edit: ['server/discovery/token/token-link.ts', 'this.#invited = members', ''],
  },
  'token-dns-awaited': {
    what: 'a start waits for the lookup of its own name',
    plan: ['token', 'slow DNS'],
    trips: 'a member becomes ready without its address',
    edit: [
      'server/discovery/token/own-address.ts',
      'const ips = (await findIps(network.io, host))',
      'const ips = (await findIps(network.io, host, 30000))',
    ],
  },
  'token-foreign-kept': {
    what: 'a member advertises a given address at which another member answers',
    plan: ['token', 'foreign address'],
    edit: ['server/discovery/token/own-address.ts', 'choice.advertised !== choice.bound', 'false'],
  },
  'token-foreign-nat-dropped': {
    what: 'a member behind NAT advertises its inner address',
    plan: ['token', 'foreign address'],
    edit: ['server/discovery/token/address-rules.ts', 'preferred.mayBeForwarded ||', ''],
  },
  'token-ready-early': {
    what: 'a member is ready before it has committed its address',
    plan: ['token'],
    trips: 'the first token names a real address',
    edit: ['server/lifecycle/await-readiness.ts', 'while (link &&', 'while (false &&'],
  },
}
