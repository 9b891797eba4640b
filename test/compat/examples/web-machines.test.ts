/**
 * The guides also work on the deployments that their transcripts do not show. test/compat/package
 * runs the guides that need systemd.
 */
import { describe, expect, test } from 'vitest'
import { DEFAULT_RULES } from '../../../src/options/defaults.ts'
import { shellWord } from '../../../src/protocol/words.ts'
import { blocksIn, printedBy } from '../../support/docs/pages.ts'
import { sectionOf, sectionsOf } from '../../support/docs/sections.ts'
import { type Step, stepsIn } from '../../support/docs/transcripts.ts'
import { longDescribe } from '../../support/long.ts'
import {
  addSettings,
  canCreateMachines,
  DEPLOYMENTS,
  GUIDE_TIMEOUT,
  onEachMachine,
  runOnMachines,
} from './web-machines.ts'

/** The pages whose transcripts show one server. */
const PAGES = [
  'guides/back-up',
  'guides/choose-what-to-keep',
  'guides/maintain',
  'guides/monitor',
  'guides/troubleshoot',
  'reference/client',
]

/** Commands whose output does not depend on the deployment. */
const SAME_OUTPUT = /client (get|read|set|cas|delete) |config \w|--live|\| nc |curl |cat |echo \$\?/

const comparable = (steps: readonly Step[]): Step[] =>
  steps.filter(({ command, isHidden }) => !isHidden && SAME_OUTPUT.test(command))

longDescribe('the guides', () => {
  describe.skipIf(!canCreateMachines())('on a token cluster', () => {
    test.each(PAGES)('%s', GUIDE_TIMEOUT, async (page) => {
      const steps = sectionsOf(page).flatMap(stepsIn)
      const results = await runOnMachines(3, [...steps, 'status_has "voters: 3"'])
      expect(comparable(results)).toEqual(comparable(steps))
    })

    test(
      'leadership is transferred, and another machine reads the metrics',
      GUIDE_TIMEOUT,
      async () => {
        const section = sectionOf('guides/monitor', 'Set up Prometheus')
        const [settings = ''] = blocksIn('ini', section)
        const [restart = '', scrape = ''] = blocksIn('sh manual', section)
        await runOnMachines(3, [
          'serve',
          'raftcached transfer-leadership',
          onEachMachine(addSettings('serve.env', settings), restart),
          scrape,
        ])
      },
    )

    test('a trial server runs beside a member, and leaves it alone', GUIDE_TIMEOUT, async () => {
      await runOnMachines(3, [
        'serve',
        'export RAFTCACHED_SERVER=127.0.0.1:11311',
        'raftcached serve -d -p 11311 --data trial',
        'raftcached client set greeting hello',
        'unset RAFTCACHED_SERVER',
        'raftcached client stats | grep -x "curr_items 0"',
      ])
    })

    test(
      'a member without a leader prints its cluster and its problems',
      GUIDE_TIMEOUT,
      async () => {
        await runOnMachines(3, [
          'serve',
          'on 2 "stop_server -KILL" && on 3 "stop_server -KILL"',
          'await status_has "no leader"',
          `raftcached status --json | grep '"code":"noQuorum"'`,
          'raftcached status --verbose | grep -E "^cluster [0-9a-f]+:"',
          'raftcached client stats --server 127.0.0.1:11211 | grep -x "curr_items 0"',
        ])
      },
    )

    test('a standby replaces a dead voter after the chosen time', GUIDE_TIMEOUT, async () => {
      const [settings = ''] = blocksIn(
        'ini',
        sectionOf('deployments/more-machines', 'Run more than three machines'),
      )
      await runOnMachines(4, [
        onEachMachine(addSettings('serve.env', settings)),
        'VOTERS=3 serve',
        'await status_has standby',
        'status_has "voters: 3"',
        'on 4 "stop_server -KILL"',
        'SECONDS=0',
        'await status_has "10.0.0.4:6001, failed and was removed"',
        'status_has "voters: 3, responding: 3"',
        `test $SECONDS -lt ${DEFAULT_RULES.evictAfterMs / 1_000}`,
      ])
    })
  })

  describe.skipIf(!canCreateMachines()).each(DEPLOYMENTS)('on $kind', ({ machines }) => {
    test('the programs print what their comments say', GUIDE_TIMEOUT, async () => {
      const programs = sectionsOf('reference/library')
        .flatMap((section) => blocksIn('js', section))
        .map((code) => code.replace("'127.0.0.1:5002'", "{ servers: ['127.0.0.1:11211'] }"))
      const steps = programs.map(
        (code): Step => ({
          command: `${shellWord(process.execPath)} --input-type=module <<'END'\n${code}END`,
          output: printedBy(code).trimEnd(),
          isHidden: false,
          mustFail: false,
        }),
      )
      const results = await runOnMachines(machines, ['serve', ...steps])
      expect(results.filter(({ isHidden }) => !isHidden)).toEqual(steps)
    })

    test('the audit trail, the sizes and the data files can be read', GUIDE_TIMEOUT, async () => {
      await runOnMachines(machines, [
        'set -o pipefail',
        'serve',
        'raftcached client flush',
        'curl -s localhost:12211/v1/events | grep "audit: .*flush_all: OK"',
        ...['limit_maxbytes', 'memory_items', 'disk_kept_free'].map(
          (name) => `raftcached client stats | grep ^${name}`,
        ),
        'raftcached client set greeting hello',
        'raftcached backup --server 127.0.0.1:11211 snapshot.keystore',
        'raftcached log web1/data',
        'raftcached keystore web1/data | grep "greeting hello"',
        'raftcached verify web1/data',
        'raftcached client export - | grep greeting',
      ])
    })
  })
})
