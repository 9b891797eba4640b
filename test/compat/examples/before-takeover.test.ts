/** What `raftcached status` says on a machine that still runs memcached, at the default ports. */
import { expect, test } from 'vitest'
import { canRunPages, hiddenStep, runPage } from '../../support/docs/transcripts.ts'

const failing = (command: string) => ({ command, output: '', isHidden: false, mustFail: true })

test.skipIf(!canRunPages())(
  'status suggests a takeover only if memcached runs and no address is given',
  async () => {
    const steps = await runPage('before a takeover', [
      failing('raftcached status'),
      hiddenStep('memcached -u root -l 127.0.0.1 &'),
      hiddenStep('until nc -z 127.0.0.1 11211; do sleep 0.1; done'),
      failing('raftcached status'),
      failing('raftcached status --lb 127.0.0.1:5002'),
    ])
    const outputs = steps.filter(({ isHidden }) => !isHidden).map(({ output }) => output)
    expect(outputs).toEqual([
      expect.stringMatching(/^raftcached status: no server runs at \S+:11211, .* serve$/),
      expect.stringMatching(/memcached runs at \S+:11211: .*sudo raftcached takeover$/),
      expect.not.stringContaining('takeover'),
    ])
  },
)
