/** The events that the page of a real server shows. */
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { runCli } from '../../support/run-cli.ts'
import { TestStandalone } from '../../support/standalone.ts'

test('a backup is one event on the page, and its steps stay in the audit trail', async () => {
  const server = await TestStandalone.prepare()
  onTestFinished(() => server.stop())
  await server.start()
  const eventsAt = async (path: string): Promise<string[]> => {
    const reply = await fetch(`http://127.0.0.1:${server.port + 1}${path}`)
    const { events } = (await reply.json()) as { events: { text: string }[] }
    return events.map(({ text }) => text).filter((text) => /backup|flush/.test(text))
  }
  await runCli('store', ['backup', join(server.directory, 'copy'), '--server', server.address])
  await runCli('client', ['flush', '--server', server.address])

  const shown = await eventsAt('/v1/overview?history')
  expect(shown.filter((text) => text.includes('backup'))).toEqual(['a backup succeeded'])
  expect(shown).toContainEqual(expect.stringContaining('flush_all: OK'))
  expect(await eventsAt('/v1/events')).toContainEqual(expect.stringContaining('backup: started'))
})
