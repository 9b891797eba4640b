/** What the commands say to somebody who sets up the guards for the first time. */
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { makePair } from '../../support/auth/certificates.ts'
import { testDirectory } from '../../support/directories.ts'
import { longTest } from '../../support/long.ts'
import { freePorts } from '../../support/ports.ts'
import { commandPath } from '../../support/processes.ts'
import { KEYS, Terminal } from '../../support/terminal.ts'

function store(words: string): Terminal {
  const terminal = new Terminal([process.execPath, commandPath('store'), words])
  onTestFinished(() => terminal.kill())
  return terminal
}

longTest('raftcached passwd hides the password, and says how a user becomes an admin', async () => {
  const path = join(testDirectory(), 'users')
  const passwd = async (flags: string, keys = 'secret\rsecret\r') => {
    const terminal = store(`passwd shop ${path} ${flags}`)
    await terminal.until('password for shop: ')
    terminal.type(keys)
    return terminal.until(/(passwd|users): .*\r/)
  }
  for (const keys of [`sec${KEYS.ctrlC}`, KEYS.ctrlD, 'one\rtwo\r']) {
    expect(await passwd('', keys)).toContain('nothing was changed')
  }
  expect(await passwd('--prefix a/')).not.toContain('secret')
  expect(await passwd('--right admin')).toContain("--prefix '' removes it")
  expect(await passwd("--right admin --prefix ''")).toContain('admin, for all keys')
})

longTest('raftcached up says why its load balancer rejects it', async () => {
  const [directory, first] = [testDirectory(), await freePorts(12)]
  const [own, other] = [makePair(directory, 'own'), makePair(directory, 'other')]
  const ports = ['cport', 'sport', 'lbcport', 'lbsport'].map(
    (name, at) => `--${name} ${first + 3 * at}`,
  )
  const tls = `--tls-cert ${own.certPath} --tls-key ${own.keyPath} --tls-ca ${other.certPath}`
  const terminal = store(`up --data ${directory}/data ${ports.join(' ')} ${tls}`)
  try {
    await terminal.until('is signed by an authority')
  } finally {
    terminal.type(KEYS.ctrlC)
    await terminal.ended()
  }
})
