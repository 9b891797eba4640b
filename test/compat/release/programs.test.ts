/**
 * What was written for the release, a program on the library and commands of a shell script, prints
 * what it printed then.
 */
import { delimiter, dirname, relative } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../../support/cluster.ts'
import { commandPath } from '../../support/processes.ts'
import { ROOT, readRelease, releaseFile, run } from './files.ts'

/** For a busy machine: the script starts some forty processes, one after the other. */
const TEST_MS = 180_000

let cluster: TestCluster

beforeAll(async () => {
  cluster = await TestCluster.start()
})

afterAll(() => cluster.stop())

/** In the project's folder: a program there imports this package by its name. */
async function outputOf(command: string, ...args: string[]): Promise<string> {
  const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter)
  return (await run(command, args, { cwd: ROOT, env: { ...process.env, PATH } })).stdout
}

test(
  'a program written for the release works, and so do the commands afterwards',
  async () => {
    const balancer = `127.0.0.1:${cluster.lbcport}`
    expect(await outputOf(process.execPath, releaseFile('program.mjs'), balancer)).toBe(
      readRelease('program.txt'),
    )
    // The script takes a command apart at its blanks, which the path of the project may have.
    const [store, client] = (['store', 'client'] as const).map(
      (name) => `node ${relative(ROOT, commandPath(name))}`,
    )
    const args = [releaseFile('commands.sh'), store ?? '', client ?? '', String(cluster.lbcport)]
    const printed = await outputOf('bash', ...args)
    // Of all that it prints only the server that gave the backup has another port here.
    const asThen = printed.replace(/^(server 127\.0\.0\.1):\d+/m, '$1:19701')
    expect(asThen).toBe(readRelease('commands.txt'))
  },
  TEST_MS,
)
