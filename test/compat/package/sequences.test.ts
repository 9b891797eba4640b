/**
 * Gives the service and its socket random commands at random moments, while a client checks a counter.
 * Afterwards systemd must know every server, both units must start, and their stop must leave no process.
 * A seed fixes the commands and their delays, but not the timing of the machine. Replay: SEEDS=7.
 */
import { describe, test } from 'vitest'
import { chosenSeeds } from '../../simulation/harness/clusters/with-library.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { seededRandom } from '../../support/random.ts'
import { canBootWith, OVERLAPPING, type System } from './debian.ts'
import { expectExact } from './exact-counter.ts'
import { useFleet } from './fleet.ts'

const SEQUENCE_COUNT = 6
const LENGTH_MAX = 6
/** A whole restart takes about this long. Short delays are likelier, because its first steps are short. */
const DELAY_MAX_S = 1.5
const SOCKET = 'raftcached-serve.socket'
const UNITS = ['$unit', '$unit', SOCKET, `$unit ${SOCKET}`]
const VERBS = ['start', 'stop', 'restart', 'restart', 'kill', 'kill --signal=KILL']
const RESTART = 'systemctl restart --no-block $unit'
/** An edit makes raftcached-addresses.service run between the two halves of the restart. */
const EDIT = 'echo >>/etc/memcached.conf'

const CHECKS = `is_calm() { [ -z "$(systemctl list-jobs --no-legend)" ] && ! systemctl is-active $unit | grep -q ing; }
  is_known() { if systemctl -q is-active $unit; then [ "$(servers)" = "$(server)" ]; else [ -z "$(servers)" ]; fi; }
  PATIENCE=20 await 'sleep 0.1; is_calm && is_known && sleep 0.5 && is_calm && is_known'
  systemctl start ${SOCKET} $unit; settled
  systemctl stop ${SOCKET} $unit; [ -z "$(servers)" ]
  await '! grep -qs . $group'
  systemctl start $unit`

function drawSequence(random: () => number): string {
  const pick = (choices: readonly string[]) => choices[Math.floor(random() * choices.length)]
  const drawCommand = () => {
    const systemctl = `systemctl --no-block ${pick(VERBS)} ${pick(UNITS)}`
    const killOne = `pids=($(<$group)); kill -9 \${pids[${Math.floor(random() * 60)} % \${#pids[@]}]}`
    return pick([systemctl, systemctl, systemctl, systemctl, RESTART, killOne])
  }
  const steps = Array.from({ length: 1 + Math.floor(random() * LENGTH_MAX) }, () => {
    const delayS = (DELAY_MAX_S * random() ** 2).toFixed(3)
    // A kill fails if there is no process.
    return `sleep ${delayS}; (${drawCommand()}) || true`
  })
  return [pick([RESTART, `${EDIT}; ${RESTART}`]), ...steps].join('\n')
}

if (HAS_LONG_TESTS)
  describe.skipIf(!canBootWith('systemd-nspawn')).each(OVERLAPPING)('on systemd %s', defineTests)

function defineTests(_: string, system: System) {
  const boot = useFleet([], system)

  test.each(chosenSeeds(2))(
    'random commands lose no increment, and leave no process (seed %i)',
    { timeout: 900_000 },
    async (seed) => {
      const machine = await boot()
      await machine.run('raftcached takeover --yes')
      const random = seededRandom(seed)
      for (let count = 0; count < SEQUENCE_COUNT; count++)
        await expectExact(machine, `${drawSequence(random)}\n${CHECKS}`)
      await machine.expectSessions('raftcached', [machine])
    },
  )
}
