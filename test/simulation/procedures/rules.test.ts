/** The interruptions at which one rule of the procedures decides. */
import { expect, test } from 'vitest'
import { PROCEDURE_SEEDS } from '../harness/plans/presets.ts'
import type { Interruption } from '../harness/procedures/command.ts'
import type { ScenarioName } from '../harness/procedures/scenarios.ts'
import { sweepPointsOf, violationWith } from '../harness/procedures/sweep.ts'
import { cleanResults } from '../harness/runs/clean-results.ts'

/** With this call, systemd stops memcached, binds the port and enables the units. */
const SWITCH = /^start raftcached-serve.socket/

/** Interrupts the last call that matches, `delayMs` after its beginning. */
async function expectSafe(
  name: ScenarioName,
  kind: Interruption['kind'],
  call: RegExp,
  delayMs = 0,
): Promise<void> {
  const points = await sweepPointsOf(name)
  const point = points.findLast((point) => point.kind === kind && call.test(point.text))
  if (!point) throw new ReferenceError(`no call matches ${call}`)
  expect(await violationWith(name, { interruption: { ...point, delayMs } })).toBeNull()
}

test('the guard reopens the port of a killed join', () =>
  expectSafe('join from a server', 'kill', /^writeFile .*set-aside/))

test('a takeover discards its copy after a reboot', () => expectSafe('takeover', 'reboot', SWITCH))

test('a join follows a memcached that has restarted', () =>
  expectSafe('join from memcached', 'reboot', SWITCH))

test.each([0, 30, 60, 90, 120, 150])(
  'a takeover that is killed %i ms into its switch keeps its copy',
  (delayMs) => expectSafe('takeover', 'kill', SWITCH, delayMs),
)

test.each([60, 120])('a takeover survives a reboot %i ms into its switch', (delayMs) =>
  expectSafe('takeover', 'reboot', SWITCH, delayMs),
)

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
