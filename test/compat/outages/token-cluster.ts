/** Forms a token cluster of real processes, as "Survive a dead machine" does without systemd. */
import { join } from 'node:path'
import { eventually } from '../../support/eventually.ts'
import { type Machine, START_TIMEOUT_MS } from './machine.ts'

/** Resolves once all machines vote. The first machine invites the others, and so leads at first. */
export async function startTokenCluster(
  machines: readonly Machine[],
  flags: readonly string[],
): Promise<void> {
  const [first] = machines
  if (!first) throw new Error('a cluster needs a machine')
  first.serve('127.0.0.1', flags)
  await first.untilServing()
  const token = await first.run('rm -f token; raftcached invite --cluster token >&2; cat token')
  await first.stop('SIGTERM')
  for (const machine of machines) {
    await machine.run('umask 077; cat > token', token)
    machine.serve('127.0.0.1', [...flags, '--cluster', join(machine.directory, 'token')])
  }
  await Promise.all(machines.map((machine) => machine.untilServing()))
  const whole = `voters: ${machines.length}, responding: ${machines.length}`
  const isWhole = async () => (await first.run('raftcached status')).includes(whole)
  await eventually(whole, isWhole, START_TIMEOUT_MS)
}

/** Transfers the leadership until the machine has the role. */
export async function giveRole(machine: Machine, role: 'leader' | 'follower'): Promise<void> {
  const hasRole = async () => {
    const status = await machine.run('raftcached status')
    if (new RegExp(` ${role} +${machine.address}:`).test(status)) return true
    await machine.run('raftcached transfer-leadership')
    return false
  }
  await eventually(`${machine.address} is a ${role}`, hasRole, START_TIMEOUT_MS)
}
