/** The server's notification to systemd. A script takes the place of systemd-notify. */
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { prepareStandalone } from '../support/fixtures.ts'

test('the readiness is repeated until a busy systemd has taken it', async () => {
  const server = await prepareStandalone()
  const { directory } = server
  const script = `#!/bin/sh\ncd ${directory}; mkdir busy && exit 1; echo "$@" >taken`
  writeFileSync(`${directory}/systemd-notify`, script, { mode: 0o755 })
  server.env = { NOTIFY_SOCKET: `${directory}/socket`, PATH: `${directory}:${process.env.PATH}` }
  await server.start()
  await eventually('the second try', () => readFileSync(`${directory}/taken`).includes('--ready'))
})
