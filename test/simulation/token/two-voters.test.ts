/**
 * A power cut at each step of the membership changes that pass through an even number of voters. The entry
 * of that step is durable only at the leader, or only at the other servers.
 */
import { describe, expect, test } from 'vitest'
import { set } from '../harness/clusters/with-proxy.ts'
import { ScriptedSite, type Size } from './scripted-site.ts'

interface Change {
  readonly name: string
  readonly machineCount: number
  readonly begin: (site: ScriptedSite) => void
  /** The configurations that the change appends. */
  readonly steps: readonly Size[]
}

const CHANGES: readonly Change[] = [
  {
    name: 'a follower of three leaves',
    machineCount: 3,
    begin: (site) => site.leave(site.followers[0]),
    steps: [
      [2, 2],
      [1, 2],
    ],
  },
  {
    name: 'the leader of three leaves',
    machineCount: 3,
    begin: (site) => site.leave(site.leader),
    steps: [
      [2, 2],
      [1, 2],
    ],
  },
  {
    name: 'the sole voter leaves',
    machineCount: 2,
    begin: (site) => site.leave(site.leader),
    steps: [
      [2, 2],
      [1, 1],
    ],
  },
  {
    name: 'a third machine joins',
    machineCount: 2,
    begin: (site) => site.join(),
    steps: [
      [1, 3],
      [2, 3],
      [3, 3],
    ],
  },
  {
    name: 'a standby replaces a stopping voter',
    machineCount: 6,
    begin: (site) => site.followers.find(({ replica }) => replica?.raft.isVoter)?.stopCleanly(500),
    steps: [
      [6, 6],
      [5, 6],
    ],
  },
]

describe.each(CHANGES)('$name', ({ machineCount, begin, steps }) => {
  describe.each(steps)('at the entry with %i voters of %i members', (...step) => {
    test.each([
      ['leader', 'leader'],
      ['leader', 'all'],
      ['followers', 'followers'],
      ['followers', 'all'],
    ] as const)('not synced by the %s, power cut of: %s', async (unsynced, victims) => {
      const site = new ScriptedSite()
      await site.grow(machineCount)
      begin(site)
      for (const size of steps) {
        await site.until(() => site.has(size))
        if (size.join() === step.join()) break
      }
      const { leader, followers, machines: all } = site
      const sides = { leader: leader ? [leader] : [], followers, all }
      await site.cutPower(sides[unsynced], sides[victims])

      await site.cluster.pass(3_000)
      await site.until(() => site.has(steps.at(-1) ?? step))
      expect(await site.cluster.ask(set('k', 'v'), site.leader)).toBe('STORED\r\n')
      expect(await site.cluster.ask('get session\r\n', site.leader, 'END\r\n')).toContain('kept')
    })
  })
})
