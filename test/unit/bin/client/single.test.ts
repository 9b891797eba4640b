/** Parsing of a single command given on the command line. */
import { expect, test } from 'vitest'
import { CLI_COMMANDS, type CliCommand } from '../../../../bin/client/commands.ts'
import { UsageError } from '../../../../bin/client/outcome.ts'
import { runSingle } from '../../../../bin/client/single.ts'
import { FakeClient } from '../../../support/bin/client/fake-client.ts'
import { io } from '../../../support/processes.ts'

const client = new FakeClient()

function run(name: string, ...words: string[]): Promise<number> {
  const command = CLI_COMMANDS.find((command) => command.name === name) as CliCommand
  const status = () => Promise.reject(new Error('not here'))
  return runSingle(command, words, {}, { client, disk: io.disk, status })
}

test('invalid UTF-8 that Node has replaced is not stored as another key or value', async () => {
  for (const words of [
    ['k\ufffd', 'v'],
    ['k', 'v\ufffd'],
  ]) {
    const refused = run('set', ...words)
    await expect(refused).rejects.toThrow(UsageError)
    await expect(refused).rejects.toThrow(
      /^not UTF-8, or U\+FFFD: [kv]\ufffd; use - to read a value/,
    )
  }
  expect(client.items.size).toBe(0)
})
