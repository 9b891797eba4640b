/** Recognizes the known limits at which a site stalls, and performs the manual's remedy for each. */
import { voterIds } from '../../../../src/server/raft/config.ts'
import { isUpToDate } from '../../../../src/server/raft/term-runs.ts'
import type { Machine } from '../clusters/token-machine.ts'
import type { Site } from './site.ts'

/** @returns null unless the site is at exactly this limit. */
export type FindRemedy = (site: Site) => (() => void) | null

export const reuniteAroundCopy: FindRemedy = (site) => {
  const kept = site.machines.filter(({ address, host }) => address.sip === host.name)
  const inviter = site.machines.find(({ replica }) => replica)
  if (site.leader || !inviter || kept.length !== 1 || !kept[0]?.isWaitingCopy) return null
  return () => reinvite(site, inviter)
}

export const reuniteAfterExchange: FindRemedy = (site) => {
  const { machines } = site
  const isAtOtherPort = ({ address }: Machine): boolean =>
    machines.some(({ host, peerPort }) => host.name === address.sip && peerPort !== address.sport)
  if (machines.length === 0 || !machines.every(isAtOtherPort)) return null
  return () => reinvite(site, site.leader ?? site.world.pick(machines))
}

export const reuniteAfterInterruption: FindRemedy = (site) => {
  const { machines, leader } = site
  const knowsOnlyItself = ({ address, host, replica }: Machine): boolean =>
    address.sip !== host.name &&
    replica?.raft.config.members.every(({ sip }) => sip === address.sip) === true
  if (machines.length !== 2 || !leader || !machines.every(knowsOnlyItself)) return null
  return () => reinvite(site, leader)
}

export const confirmCopy: FindRemedy = (site) => {
  const copy = site.machines.find(({ isWaitingCopy }) => isWaitingCopy)
  const voters = newestVoters(site)
  if (!copy || site.machines.length > 2 || voters.length > 2 || !voters.includes(copy.address.id))
    return null
  return () => copy.confirmMove()
}

export const removeFormerId: FindRemedy = (site) => {
  const voters = newestVoters(site)
  const former = site.machines.find(
    ({ id, copiedId }) => copiedId !== null && copiedId !== id && voters.includes(copiedId),
  )
  if (!former || !site.leader || site.machines.length !== 2) return null
  return () => site.remove({ address: { ...former.address, id: former.copiedId ?? '' } })
}

export const recoverAfterDemotions: FindRemedy = (site) => {
  const survivor = mostAdvanced(site)
  const voters = newestVoters(site)
  const emptied = site.machines.filter(({ lostIds }) => voters.some((voter) => lostIds.has(voter)))
  // If the stopped machines return before the leader steps down, its last entry no longer names them.
  const { raft, machine: applied } = survivor?.replica ?? {}
  const hasDemoted = raft?.config.stopped?.length || applied?.config.stopped?.length
  if (site.leader || !hasDemoted || emptied.length < Math.max(2, voters.length / 2)) return null
  return () => {
    for (const machine of site.machines) {
      machine.needsRecovery = machine === survivor
      // An emptied machine has a new ID if the leader has admitted it before stepping down.
      machine.needsSettingAside = machine !== survivor && machine.id !== null
      machine.token = site.token
      machine.kill(machine === survivor ? 100 : 3_000)
    }
  }
}

/** `raftcached invite` on one machine, and `join` on the others, which adds the address to their tokens. */
export function reinvite(site: Site, inviter: Machine): void {
  for (const machine of site.machines) {
    const { token } = machine
    if (machine === inviter || !token) continue
    machine.token = { ...token, members: [inviter.address, ...token.members] }
  }
}

function newestVoters(site: Site): readonly string[] {
  const config = mostAdvanced(site)?.replica?.raft.config
  return config ? voterIds(config) : []
}

function mostAdvanced({ machines }: Site): Machine | undefined {
  const lastOf = ({ replica }: Machine) => replica?.raft.log.last ?? { term: 0, index: 0 }
  return machines.find((each) => machines.every((other) => isUpToDate(lastOf(each), lastOf(other))))
}
