/** Sets a scenario's machines up with the procedures themselves. That happens once, and each run boots from images. */
import { currentTokenIn } from '../../../../src/auth/key-lines.ts'
import { inviteMachines } from '../../../../src/procedures/invite.ts'
import { joinCluster } from '../../../../src/procedures/join.ts'
import type { ProcedureName } from '../../../../src/procedures/journal.ts'
import { leaveCluster } from '../../../../src/procedures/leave.ts'
import { BACKUPS, MEMCACHED, TOKEN_FILE } from '../../../../src/procedures/names.ts'
import type { ProcedureRun } from '../../../../src/procedures/run.ts'
import { takeOver } from '../../../../src/procedures/takeover.ts'
import { undoTakeover } from '../../../../src/procedures/undo.ts'
import { encodeToken, type Token } from '../../../../src/protocol/cluster/token.ts'
import type { GivenAddress } from '../../../../src/server/discovery/token/peer-address.ts'
import { fail } from '../checks/invariants.ts'
import { SimNetwork } from '../environment/network.ts'
import { World } from '../environment/world.ts'
import { completeIn } from '../service-host/complete.ts'
import { type MachineImage, ModelMachine } from '../service-host/machine.ts'
import { runModelCommand } from './command.ts'
import type { ProcedureScenario } from './scenarios.ts'
import { MachineUsers, USER_PREFIX } from './users.ts'

/** Later than the end of every setup. */
const BOOT_MS = 60_000
const ROTATED_KEY = '0123456789abcdef'.repeat(4)

const images = new Map<string, readonly MachineImage[]>()

/** The machine that differs from the others comes last. */
export async function bootScenario(
  world: World,
  scenario: ProcedureScenario,
  hasBareIds = false,
): Promise<ModelMachine[]> {
  const name = `${scenario.from} ${scenario.otherCount} ${hasBareIds}`
  const own = images.get(name) ?? (await setUp(scenario, hasBareIds))
  images.set(name, own)
  await world.runUntil(BOOT_MS)
  const network = new SimNetwork(world)
  return own.map((image, at) => new ModelMachine(network, ipOf(at), image))
}

export function tokenAt({ files }: ModelMachine): Token | null {
  const text = files.textOf(TOKEN_FILE)
  return text === null ? null : currentTokenIn(Buffer.from(text), TOKEN_FILE)
}

/** @param member A join uses this machine's token. */
export function procedureNamed(
  name: ProcedureName,
  member: ModelMachine,
  address?: GivenAddress,
  hasBareIds = false,
): (run: ProcedureRun) => Promise<unknown> {
  const request = { address, readUsers: () => Promise.reject(new Error('logins are not modelled')) }
  switch (name) {
    case 'takeover':
      return (run) =>
        takeOver(run, {
          keep: [USER_PREFIX],
          yes: true,
          ...(hasBareIds && { possibleSessions: true }),
        })
    case 'undo':
      return undoTakeover
    case 'invite':
      return (run) => inviteMachines(run, request)
    case 'join':
      return (run) => joinCluster(run, { ...request, token: tokenAt(member) as Token })
    case 'leave':
      return leaveCluster
  }
}

async function setUp(
  { from, otherCount }: ProcedureScenario,
  hasBareIds: boolean,
): Promise<MachineImage[]> {
  const network = new SimNetwork(new World(1))
  const others = Array.from({ length: otherCount }, (_, at) => new ModelMachine(network, ipOf(at)))
  const last = new ModelMachine(network, ipOf(otherCount))
  const first = others[0] ?? last
  const run = async (machine: ModelMachine, name: ProcedureName): Promise<void> => {
    if (hasBareIds && name === 'takeover') {
      await completeIn(machine.world, 'a start', () => machine.manager.start(MEMCACHED))
      await machine.world.runFor(1_000)
      await completeIn(machine.world, 'a login', () => new MachineUsers(machine, true).probe())
    }
    const { end, output } = await runModelCommand(
      machine,
      procedureNamed(name, first, undefined, hasBareIds),
    )
    if (end !== 'success') fail('an undisturbed command succeeds', output)
    machine.enabled.add(BACKUPS)
  }
  const isMember = ['follower', 'leader', 'outdated key'].includes(from)
  for (const machine of isMember ? [...others, last] : others) {
    if (machine === first) await run(machine, 'takeover')
    await run(machine, machine === first ? 'invite' : 'join')
  }
  if (from === 'standalone') await run(last, 'takeover')
  if (from === 'nothing') last.enabled.delete(MEMCACHED)
  if (from === 'outdated key') {
    const rotated = encodeToken({ ...(tokenAt(last) as Token), key: ROTATED_KEY })
    for (const { files } of others) files.put(TOKEN_FILE, `${rotated}\n`)
  }
  return [...others, last].map(({ image }) => image)
}

function ipOf(index: number): string {
  return `10.0.0.${index + 1}`
}
