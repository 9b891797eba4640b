/** A takeover that was interrupted long ago may have data that nothing else has. */
import { expect, test } from 'vitest'
import { World } from '../harness/environment/world.ts'
import { PROCEDURE_SCENARIOS } from '../harness/procedures/scenarios.ts'
import { sweepPointsOf } from '../harness/procedures/sweep.ts'
import { ProcedureTrial } from '../harness/procedures/trial.ts'

async function interrupted(kind: 'kill' | 'reboot', call: RegExp) {
  const points = await sweepPointsOf('takeover')
  const trial = await ProcedureTrial.begin(new World(1), PROCEDURE_SCENARIOS.takeover)
  const failures = points.filter((point) => point.kind === 'failure') // one at every call
  const point = failures.findLast(({ text }) => call.test(text)) ?? expect.unreachable()
  expect((await trial.attempt({ interruption: { ...point, kind } })).end).toBe(kind)
  return { trial, failures }
}

test('a rerun that fails leaves the working server alone', async () => {
  const { trial, failures } = await interrupted('kill', /^remove .*unfinished/)
  for (const interruption of failures.slice(0, 12))
    expect((await trial.attempt({ interruption })).output).not.toContain('memcached returns')
  await trial.finish()
})

test('a rerun keeps the data of a takeover that has reached its switch', async () => {
  const { trial } = await interrupted('reboot', /^start raftcached-serve\.socket/)
  expect((await trial.attempt({})).output).toContain('/interrupted-takeover-')
  await trial.finish()
})
