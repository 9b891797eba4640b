/** The procedures advise on the software that they recognize, which is PHP here. */
import { expect, test } from 'vitest'
import { World } from '../harness/environment/world.ts'
import { PROCEDURE_SCENARIOS } from '../harness/procedures/scenarios.ts'
import { ProcedureTrial } from '../harness/procedures/trial.ts'

const ARRIVALS = Object.entries(PROCEDURE_SCENARIOS).filter(
  ([, { procedure, from }]) =>
    ['takeover', 'join'].includes(procedure) &&
    ['nothing', 'memcached', 'standalone'].includes(from),
)

test.each(ARRIVALS)(
  '%s prints the advice before it copies or starts anything',
  async (_, scenario) => {
    const trial = await ProcedureTrial.begin(new World(1), scenario)
    const { output } = await trial.attempt({})
    expect(output.split(/^(Starting|Copying)/m)[0]).toContain('PHP has no timeout to set')
    expect(output).not.toContain('MediaWiki')
    await trial.finish()
  },
)
