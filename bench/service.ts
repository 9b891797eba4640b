/** Measures how long open connections wait during `systemctl restart`, on Debian 13. It needs root. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Command } from 'commander'
import { parseCount } from '../src/options/values.ts'
import { buildPackages } from '../test/compat/package/build.ts'
import { Container } from '../test/compat/package/container.ts'
import { makeDirectory } from '../test/support/processes.ts'
import { ROOT } from '../test/support/root.ts'
import { say } from './measure.ts'
import { runCommand } from './run-command.ts'

const { rounds } = new Command('bench service')
  .description(
    'Measures the longest wait of 50 connections while a server with 10,000 sessions restarts.',
  )
  .option('--rounds <count>', 'restarts', parseCount, 10)
  .parse()
  .opts<{ readonly rounds: number }>()

await runCommand('bench service', async () => {
  const directory = makeDirectory()
  const machine = new Container(directory)
  try {
    const { deb } = await buildPackages(join(directory, 'packages'), 'none')
    await machine.build(
      [deb, join(ROOT, 'bench/restarts/waiting-clients.py')],
      ['python3'],
      'trixie',
    )
    await machine.start()
    await machine.run('dpkg -i /root/raftcached_*.deb; sync')
    const waits = await machine.run(`python3 /root/waiting-clients.py ${rounds}`)
    say(`The longest wait of each restart, in seconds: ${waits.split('\n').sort().join(', ')}`)
  } finally {
    await machine.kill()
    await rm(directory, { recursive: true })
  }
})
