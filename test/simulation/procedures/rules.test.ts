/** The interruptions at which one rule of the procedures decides. */
import { expect, test } from 'vitest'
import { PROCEDURE_SEEDS } from '../harness/plans/presets.ts'
import type { Interruption } from '../harness/procedures/command.ts'
import type { Obstacle, ScenarioName } from '../harness/procedures/scenarios.ts'
import { sweepPointsOf, violationWith } from '../harness/procedures/sweep.ts'
import { cleanResults } from '../harness/runs/clean-results.ts'

/** Interrupts the last call that matches. */
async function expectSafe(
  name: ScenarioName,
  kind: Interruption['kind'],
  call: RegExp,
  obstacle?: Obstacle,
): Promise<void> {
  const points = await sweepPointsOf(name, obstacle)
  const interruption = points.findLast((point) => point.kind === kind && call.test(point.text))
  if (!interruption) throw new ReferenceError(`no call matches ${call}`)
  expect(await violationWith(name, { interruption, obstacle })).toBeNull()
}

test('the guard reopens the port of a killed join', () =>
  expectSafe('join from a server', 'kill', /^writeFile .*set-aside/))

test('a takeover discards its copy after a reboot', () =>
  expectSafe('takeover', 'reboot', /^stop memcached/))

test('a join follows a memcached that has restarted', () =>
  expectSafe('join from memcached', 'reboot', /^stop memcached/))

test('a takeover that is killed with the port closed keeps its copy', () =>
  expectSafe('takeover', 'kill', /^enable/))

test('a join whose member cannot start restores memcached', async () => {
  expect(await violationWith('join from memcached', { obstacle: 'a member' })).toBeNull()
})

test('a join renews an outdated key', async () => {
  expect(await violationWith('join after a missed key rotation', {})).toBeNull()
})

test('the backups stay disabled if a reboot follows an undo', () =>
  expectSafe('undo of a standalone server', 'reboot', /^units/))

test.each([
  ['an undo removes a server that joins meanwhile', 46],
  ['a rollback into an empty memcached reports that it may undo logouts', 216],
  ['an undo removes the token that an interrupted leave has left', 254],
])('%s', async (_, seed) => {
  await cleanResults(PROCEDURE_SEEDS + seed, 1)
})
