/**
 * One generated site runs against memcached, and against the command that the dry run prints. The store
 * must refuse no page that memcached serves, return no outdated value, and log out no active user whom
 * memcached keeps. If the dry run finds keys that may be sessions, the operator persists them.
 *
 * An active user visits once in each round. The operator acts between the rounds. Both servers are
 * flushed, but only the store is restarted: a restarted memcached would excuse every logout. Only
 * one is excused: `kill -9` may lose the last fills, and a new session with an unknown prefix is a fill.
 */
import { expect, onTestFailed, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startStandalone } from '../../support/fixtures.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { Dice } from '../../support/random.ts'
import { APPLICATIONS, type ApplicationName, drawId } from '../../support/sites/applications.ts'
import { startCopy, startRealMemcached } from '../copy/servers.ts'
import { FRAGMENT_PREFIX, GeneratedSite, Installation, type Outcome } from './generated-site.ts'
import { Operator } from './operator.ts'
import { dryRun } from './servers.ts'

const LIMIT_MIB = 8
/** The sessions that crawlers create in a round. */
const CRAWLER_BYTES = (LIMIT_MIB * 2 ** 20) / 8
const ROUNDS_BEFORE_MOVE = 5
/** In each cycle, this many rounds fill the memory, and then the operator does the tasks. */
const FILLING_ROUNDS = HAS_LONG_TESTS ? [2, 10] : [2]
const SEEDS = process.env.SEEDS ?? (process.env.LONG ? '1-30' : process.env.ALL ? '1-6' : '1-2')
const TIMEOUT_MS = 300_000

const KNOWN = ['Django', 'Rails', 'PHP'] as const
const isUnknown = (key: string) => !KNOWN.some((name) => key.startsWith(APPLICATIONS[name].prefix))

/** By seed: the applications that the dry run finds. A site with known ones gets another after the move. */
const SITES = [
  { prefixes: 'unknown', knownCount: 0, unknown: ['custom', 'unprefixed'] },
  { prefixes: 'known', knownCount: 2, unknown: [] },
  { prefixes: 'known and unknown', knownCount: 2, unknown: ['custom', 'unprefixed'] },
] as const

const [firstSeed = 1, lastSeed = firstSeed] = SEEDS.split('-').map(Number)
for (let seed = firstSeed; seed <= lastSeed; seed++) {
  const { prefixes, knownCount, unknown } = SITES[seed % SITES.length] ?? SITES[0]
  test(`seed ${seed}: a site with ${prefixes} prefixes is no worse off than with memcached`, {
    timeout: TIMEOUT_MS,
  }, async () => {
    const dice = new Dice(seed)
    const [later = 'Django', ...known] = dice.shuffle(KNOWN)
    const run = await move(dice, [...known.slice(0, knownCount), ...unknown])
    expect.soft(run.printed).toContain('--volatile-cache')
    expect.soft(run.flags.includes('--persist-sessions')).toBe(unknown.length > 0)

    if (knownCount > 0) {
      run.site.deploy(later)
      await run.round()
      await eventually('the server keeps the new sessions', async () => {
        const kept = await run.operator.keptPrefixes()
        return kept.some((prefix) => APPLICATIONS[later].prefix.startsWith(prefix))
      })
      await run.round()
      await run.operator.restart('SIGKILL')
    }
    for (const roundCount of FILLING_ROUNDS) {
      for (let count = 0; count < roundCount; count++) await run.round()
      const tasks = tasksOf(run, dice, knownCount > 0 ? later : 'custom')
      // The two seeds of a short run share the tasks.
      const own = tasks.filter((_, at) => HAS_LONG_TESTS || at % 2 === seed % 2)
      for (const task of dice.shuffle(own)) {
        await task()
        await run.round()
      }
    }

    // Without these, the comparison would prove nothing.
    const { visits, visitsKept, fullRounds } = run.counts
    expect(visitsKept / visits, 'the share of users whom memcached keeps').toBeGreaterThan(0.75)
    expect(fullRounds, 'rounds in a full store').toBeGreaterThan(0)
  })
}

/** Starts the site on memcached, and moves a copy of it as the guide does. */
async function move(dice: Dice, applications: readonly ApplicationName[]) {
  const site = new GeneratedSite(dice)
  for (const name of applications) site.deploy(name)
  const memcached = await startRealMemcached(['-m', `${LIMIT_MIB}`])
  const theirs = new Installation(memcached.port)
  for (let count = 0; count < ROUNDS_BEFORE_MOVE; count++)
    await theirs.serve(site.nextRound(CRAWLER_BYTES))
  const { flags: printed, output } = await dryRun(memcached.port)
  // The operator knows that the keys with this note are sessions.
  const isWarned = output.includes('(may be sessions)')
  const flags = printed.map((flag) =>
    isWarned && flag === '--volatile-cache' ? '--persist-sessions' : flag,
  )
  const store = await startStandalone(...flags)
  const copy = await startCopy(store, 'import', '--from-memcached', memcached.address).ended
  expect(copy.code, copy.stderr).toBe(0)
  const ours = new Installation(store.port, theirs)
  const operator = new Operator(store, flags)
  onTestFailed(() => console.log(operator.history.join('\n')))
  const reportedKinds = new Set<string>()
  const counts = { rounds: 0, fullRounds: 0, visits: 0, visitsKept: 0 }

  const round = async (): Promise<void> => {
    const pages = site.nextRound(CRAWLER_BYTES)
    const mayBeLost = operator.hasKilledAtOnce ? [...ours.fills].filter(isUnknown) : []
    // The store is last, so that a kill closely follows its last write.
    const [expected, actual] = [await theirs.serve(pages), await ours.serve(pages)]
    const violations: string[] = []
    for (const [at, { user }] of pages.entries()) {
      const [their, our] = [expected[at], actual[at]] as [Outcome, Outcome]
      violations.push(...their.outdated.map((text) => `the test misjudges memcached: ${text}`))
      violations.push(...our.outdated.map((text) => `outdated: ${text}`))
      if (their.refused.length === 0)
        violations.push(...our.refused.map((text) => `refused: ${text}`))
      if (user === undefined) continue
      counts.visits++
      if (their.isFound) counts.visitsKept++
      if (their.isFound && !our.isFound && !mayBeLost.includes(user))
        violations.push(`logged out: ${user}`)
    }
    const when = `round ${++counts.rounds}`
    operator.noteRound(`${when}: ${violations.length} violations`)
    // The run continues, so that one kind of violation hides no other.
    for (const text of violations) {
      const kind = text.replace(/[0-9a-f]{20,}|\d+/g, '')
      if (!reportedKinds.has(kind)) expect.soft(text, when).toBeNull()
      reportedKinds.add(kind)
    }
    const stat = flags.includes('--keep') ? 'kept_evictions' : 'evictions'
    if (Number((await store.stats())[stat]) > 0) counts.fullRounds++
  }
  const flush = async (...keptPrefixes: string[]): Promise<void> => {
    operator.history.push('flush_all')
    await Promise.all([theirs.flush(), ours.flush(keptPrefixes)])
  }
  return { site, printed, flags, operator, counts, round, flush }
}

/** @param application The one whose sessions change their class. */
function tasksOf(
  { operator, round, flush }: Awaited<ReturnType<typeof move>>,
  dice: Dice,
  application: ApplicationName,
): (() => Promise<void>)[] {
  const restart = () => operator.restart(dice.pick(['SIGTERM', 'SIGKILL']))
  const { prefix } = APPLICATIONS[application]
  const keepFragmentsBriefly = async () => {
    await operator.edit('keep', '--add', FRAGMENT_PREFIX)
    await round()
    if (dice.chance(0.5)) await flush(FRAGMENT_PREFIX)
    await operator.edit('keep', '--remove', FRAGMENT_PREFIX)
    await round()
    // The values on the disk must not return.
    await (dice.chance(0.5) ? restart() : flush())
  }
  const keepSessionsBriefly = async () => {
    await operator.replaceKeep((kept) => [...kept, prefix])
    await restart()
    await round()
    await operator.edit('keep', '--remove', prefix)
  }
  const unkeepSessionsByMistake = async () => {
    const entry = (await operator.keptPrefixes()).find((each) => prefix.startsWith(each))
    if (dice.chance(0.5) || entry === undefined) await operator.replaceKeep(() => [])
    else await operator.edit('keep', '--remove', entry)
    await round()
    await operator.followAdvice()
    await restart()
  }
  const exceptSomeSessionsBriefly = async () => {
    const part = prefix + drawId(dice, 1)
    await operator.edit('except', '--add', part)
    await round()
    await operator.edit('except', '--remove', part)
  }
  return [
    () => operator.restart('SIGTERM'),
    () => operator.restart('SIGKILL'),
    () => operator.followAdvice(),
    () => flush(),
    keepFragmentsBriefly,
    ...(application === 'custom'
      ? [keepSessionsBriefly]
      : [unkeepSessionsByMistake, exceptSomeSessionsBriefly]),
  ]
}
