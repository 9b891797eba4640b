/**
 * Checks every cell of table.ts with real Django, Rails and PHP sites, which have the recommended
 * timeouts. Each page reads its session, and caches a new fragment.
 *
 * Each row is a test, whose columns run side by side on machines of their own. TRACE=1 prints every
 * page and the servers' logs.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { Audience, describeSymptoms } from './audience.ts'
import { createDeployment, type Deployment, STORES, startStore } from './deployments.ts'
import { canCreateDisks } from './machine.ts'
import { SITUATIONS, type Situation } from './situations.ts'
import { type Cell, type Row, TABLE } from './table.ts'

const ROW_TIMEOUT_MS = 180_000
/** TCP repeats a packet after 3 s, which must not coincide with the end of the cut. */
const FIRST_PAGE_MS = 250
/** The pages that are opened within this time are "the first pages". */
const ONSET_MS = 6_000
/** A page that takes longer has waited. PHP alone tries to lock a session for 0.9 s. */
const PROMPT_MS = 1_500

interface Trial {
  readonly deployment: Deployment
  readonly cell: Cell
  readonly audiences: readonly Audience[]
  readonly remarks: readonly string[]
}

async function setUp(situation: Situation, deployment: Deployment, cell: Cell): Promise<Trial> {
  await startStore(deployment, situation.atFollower ?? false)
  const remarks = (await situation.prepare?.(deployment)) ?? []
  const audiences = deployment.workers.map((worker) => new Audience(worker))
  await Promise.all(audiences.map((audience) => audience.arrive(1000 * situation.seconds)))
  return { deployment, cell, audiences, remarks }
}

async function suffer(situation: Situation, { deployment, audiences }: Trial): Promise<void> {
  const outageMs = 1000 * situation.seconds
  await situation.begin?.(deployment)
  const timedEnd = situation.isTimed && sleep(outageMs).then(() => situation.end?.(deployment))
  await sleep(FIRST_PAGE_MS)
  await Promise.all([timedEnd, ...audiences.map((audience) => audience.browse(outageMs))])
}

async function checkStatus({ deployment: { store, server }, cell }: Trial): Promise<void> {
  const { problem } = cell
  if (problem === undefined) return
  const status = await server.run('raftcached status --json 2>&1 || true')
  const reported = status.match(/(?<="code": ?")\w+/g) ?? status
  expect.soft(reported, `${store}: the status has ${reported}`).toContain(problem)
}

async function recover(situation: Situation, { deployment }: Trial): Promise<void> {
  if (!situation.isTimed) await situation.end?.(deployment)
  await Promise.all(deployment.servers.map((machine) => machine.untilServing()))
}

async function checkUsers({
  deployment: { store },
  cell,
  audiences,
  remarks,
}: Trial): Promise<void> {
  await Promise.all(audiences.map((audience) => audience.comeBack()))
  const {
    effects = [],
    possibleEffects = [],
    waitMsMax = PROMPT_MS,
    laterWaitMsMax = PROMPT_MS,
  } = cell
  const seen = [...remarks, ...describeSymptoms(audiences)]
  const certain = seen.filter((effect) => !possibleEffects.includes(effect))
  const waits = audiences.flatMap((audience) => audience.waits)
  const longestMs = Math.max(...waits.map(({ ms }) => ms))
  const laterMs = Math.max(0, ...waits.filter(({ atMs }) => atMs > ONSET_MS).map(({ ms }) => ms))
  console.log(
    `${store}: the longest page took ${longestMs} ms, later ${laterMs} ms. ${seen.join(' ')}`,
  )
  expect.soft(certain, store).toEqual(effects)
  expect.soft(longestMs, `${store}: the longest page`).toBeLessThanOrEqual(waitMsMax)
  expect.soft(laterMs, `${store}: the longest later page`).toBeLessThanOrEqual(laterWaitMsMax)
}

function printTrace({ deployment: { store, servers }, audiences }: Trial): void {
  const pages = audiences.flatMap(({ trace }) => trace)
  const logs = servers.flatMap(({ address, log }) =>
    log.split('\n').map((line) => `${address} ${line}`),
  )
  console.log([...pages, ...logs].map((line) => `[${store}] ${line}`).join('\n'))
}

/** The columns take each step together, so that a starting server slows no other column's pages. */
async function checkRow(
  situation: Situation,
  row: Row,
  deployments: readonly Deployment[],
): Promise<void> {
  const trials = await Promise.all(
    deployments.flatMap((deployment) => {
      const cell = row[deployment.store]
      return cell === undefined ? [] : [setUp(situation, deployment, cell)]
    }),
  )
  try {
    await Promise.all(trials.map((trial) => suffer(situation, trial)))
    await Promise.all(trials.map(checkStatus))
    await Promise.all(trials.map((trial) => recover(situation, trial)))
    await Promise.all(trials.map(checkUsers))
  } finally {
    if (process.env.TRACE) trials.forEach(printTrace)
  }
}

test('the table has a cell for each situation and store, and no other', () => {
  expect(Object.keys(TABLE)).toEqual(Object.keys(SITUATIONS))
  for (const [name, row] of Object.entries(TABLE)) {
    const stores = SITUATIONS[name]?.needsCluster ? ['Three machines'] : STORES
    expect(Object.keys(row), name).toEqual(stores)
  }
})

if (HAS_LONG_TESTS) {
  describe.skipIf(!canCreateDisks())('what users see', () => {
    const deployments: Deployment[] = []
    beforeAll(async () => {
      for (const store of STORES) deployments.push(await createDeployment(store))
    })
    afterAll(() => Promise.all(deployments.map((deployment) => deployment.close())))

    for (const [name, row] of Object.entries(TABLE)) {
      test(name, () => checkRow(SITUATIONS[name] as Situation, row, deployments), ROW_TIMEOUT_MS)
    }
  })
}
