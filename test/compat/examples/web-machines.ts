/**
 * Runs parts of a guide on web machines: one `raftcached serve`, or a token cluster. The steps can
 * use the functions of web-machines.sh.
 */
import { spawnSync } from 'node:child_process'
import { shellWord } from '../../../src/protocol/words.ts'
import {
  canRunPages,
  hiddenStep,
  NAMESPACES,
  PAGE_TIMEOUT_MS,
  runPage,
  type Step,
} from '../../support/docs/transcripts.ts'

export const GUIDE_TIMEOUT = { timeout: PAGE_TIMEOUT_MS + 5_000 }

export const DEPLOYMENTS = [
  { kind: 'one server', machines: 1 },
  { kind: 'a token cluster', machines: 3 },
] as const

export function canCreateMachines(): boolean {
  const probe = 'hash nsenter && ip link add type bridge && ip link add type veth'
  return canRunPages() && spawnSync('unshare', [...NAMESPACES, 'bash', '-c', probe]).status === 0
}

/** Runs the lines on one machine after the other, and fails at the first line that fails. */
export function onEachMachine(...blocks: string[]): string {
  const lines = blocks.flatMap((block) => block.trim().split('\n'))
  return `on_each ${shellWord(lines.join(' && ').replaceAll('/etc/raftcached', '$ETC'))}`
}

/** The commands that add the lines of `settings` to a file in /etc/raftcached. */
export function addSettings(file: string, settings: string): string {
  return settings.replace(/^.+$/gm, (line) => `echo "${line}" >> /etc/raftcached/${file}`)
}

/** @throws at an unexpected exit status. */
export function runOnMachines(
  machines: number,
  steps: readonly (Step | string)[],
): Promise<Step[]> {
  const setup = `. "$ROOT/test/compat/examples/web-machines.sh" && create_machines ${machines}`
  return runPage(
    'web machines',
    [setup, ...steps].map((step) => (typeof step === 'string' ? hiddenStep(step) : step)),
  )
}
