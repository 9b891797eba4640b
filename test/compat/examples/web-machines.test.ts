/**
 * The guides also work on the deployments that their transcripts do not show. test/compat/package
 * runs the guides that need systemd.
 */
import { describe, expect, test } from 'vitest'
import { DEFAULT_RULES } from '../../../src/options/defaults.ts'
import { shellWord } from '../../../src/protocol/words.ts'
import { blocksIn, printedBy } from '../../support/docs/pages.ts'
import { type Step, stepsIn } from '../../support/docs/transcripts.ts'
import { longDescribe } from '../../support/long.ts'
import {
  addSettings,
  canCreateMachines,
  DEPLOYMENTS,
  GUIDE_TIMEOUT,
  onEachMachine,
  runOnMachines,
  sectionOf,
  sectionsOf,
} from './web-machines.ts'

/** The guides that show one server, each with the section at which it turns to another deployment. */
const GUIDES: readonly { guide: string; end?: string }[] = [
  { guide: 'back-up', end: 'Restore a whole server' },
  { guide: 'configure' },
  { guide: 'connect-a-client' },
  { guide: 'lock' },
  { guide: 'monitor' },
  { guide: 'troubleshoot', end: 'No leader' },
  { guide: 'upgrade' },
  { guide: 'use-the-cli' },
  { guide: 'watch' },
]

/** Commands whose output does not depend on the deployment. */
const SAME_OUTPUT = /client (get|read|set|cas|delete) |config \w|--live|\| nc |curl |cat |echo \$\?/
const RESTART = 'raftcached status --wait && systemctl restart raftcached-serve'

const comparable = (steps: readonly Step[]): Step[] =>
  steps.filter(({ command, isHidden }) => !isHidden && SAME_OUTPUT.test(command))

longDescribe('the guides', () => {
  describe.skipIf(!canCreateMachines())('on a token cluster', () => {
    test.each(GUIDES)('$guide', GUIDE_TIMEOUT, async ({ guide, end }) => {
      const sections = sectionsOf(guide)
      const count = end === undefined ? sections.length : sections.indexOf(sectionOf(guide, end))
      const steps = sections.slice(0, count).flatMap(stepsIn)
      const results = await runOnMachines(3, [...steps, 'status_has "voters: 3"'])
      expect(comparable(results)).toEqual(comparable(steps))
    })

    test(
      'leadership is transferred, and another machine reads the metrics',
      GUIDE_TIMEOUT,
      async () => {
        const [settings = ''] = blocksIn(
          'ini',
          sectionOf('monitor', 'Set up Prometheus and Grafana'),
        )
        await runOnMachines(3, [
          'serve',
          ...stepsIn(sectionOf('manage-members', 'Transfer leadership')),
          onEachMachine(addSettings('serve.env', settings), RESTART),
          'curl --fail 10.0.0.2:9150/metrics',
        ])
      },
    )

    test('the trial servers run beside a member, and leave it alone', GUIDE_TIMEOUT, async () => {
      await runOnMachines(3, [
        'serve',
        ...sectionsOf('size').flatMap(stepsIn),
        'unset RAFTCACHED_SERVER',
        'raftcached client stats | grep -x "curr_items 0"',
      ])
    })

    test(
      'a member without a leader prints its cluster and its problems',
      GUIDE_TIMEOUT,
      async () => {
        const [listCodes = ''] = blocksIn('sh manual', sectionOf('troubleshoot', 'Other problems'))
        const section = sectionOf('troubleshoot', 'Tell which cluster has your data')
        const results = await runOnMachines(3, [
          'serve',
          'on 2 "stop_server -KILL" && on 3 "stop_server -KILL"',
          'await status_has "no leader"',
          `${listCodes.trim()} | grep -x '"code":"noQuorum"'`,
          ...stepsIn(section.replaceAll('7001', '11211')),
        ])
        const outputs = results.filter(({ isHidden }) => !isHidden).map(({ output }) => output)
        expect(outputs).toEqual([expect.stringMatching(/^cluster \w+:$/), 'curr_items 0'])
      },
    )

    test('a standby replaces a dead voter after the chosen time', GUIDE_TIMEOUT, async () => {
      const [settings = ''] = blocksIn(
        'ini',
        sectionOf('survive-a-dead-machine', 'Run more than three machines'),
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
      const programs = ['use-the-library', 'lock', 'watch']
        .flatMap(sectionsOf)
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
      const sections = [
        sectionOf('secure', 'Read the audit trail').replace('800{1,2,3}', '12211'),
        sectionOf('size', 'Memory'),
        sectionOf('size', 'Disk space'),
        sectionOf('troubleshoot', 'Inspect data files')
          .replaceAll('data/srv-7001', 'web1/data')
          .replaceAll('7001', '11211'),
      ]
      await runOnMachines(machines, ['set -o pipefail', 'serve', ...sections.flatMap(stepsIn)])
    })
  })
})
