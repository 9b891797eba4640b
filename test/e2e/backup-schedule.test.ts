/** `raftcached backup --every` on a cluster under load, through failures. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import { observe } from '../../src/admin/observe.ts'
import { type Overview, overviewOf } from '../../src/admin/overview.ts'
import { readKeystore } from '../../src/server/keystore/keystore-file.ts'
import { TestCluster } from '../support/cluster.ts'
import { eventually } from '../support/eventually.ts'
import { Load } from '../support/load.ts'
import { longTest } from '../support/long.ts'
import { commandPath, io, kill } from '../support/processes.ts'
import { runCli } from '../support/run-cli.ts'

const KEEP = 2
const WAIT_MS = 60_000

let cluster: TestCluster
let load: Load
let schedule: ChildProcess
let output = ''
let to = ''
let isMounted = false

afterEach(async (context) => {
  if (context.task.result?.state === 'fail') console.error(output)
  await kill(schedule, 'SIGKILL')
  await load?.stop()
  if (isMounted) execFileSync('umount', [to])
  isMounted = false
  await cluster?.stop()
})

async function start(serverCount: number, diskBytes?: number): Promise<void> {
  cluster = await TestCluster.start(serverCount)
  to = join(cluster.directory, 'backups')
  mkdirSync(to)
  if (diskBytes) execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes}`, 'tmpfs', to])
  isMounted = diskBytes !== undefined
  writeFileSync(join(to, 'notes.txt'), 'mine')
  load = new Load(cluster, 2)
  output = ''
  const args = ['backup', '--to', to, '--every', '1s', '--keep', KEEP, '--lbport', cluster.lbcport]
  schedule = spawn(process.execPath, [commandPath('store'), ...args.map(String)])
  for (const stream of [schedule.stdout, schedule.stderr]) {
    stream?.on('data', (chunk) => {
      output += chunk
    })
  }
}

const written = (): string[] => output.match(/\S+\.keystore(?=: \d+ item)/g) ?? []
const kept = (): string[] =>
  readdirSync(to).flatMap((name) => (name.endsWith('.keystore') ? join(to, name) : []))

async function awaitBackups(count: number): Promise<void> {
  const wanted = written().length + count
  await eventually('more backups', () => written().length >= wanted, WAIT_MS)
}

function awaitStatus(what: string, isAwaited: (shown: Overview) => unknown): Promise<Overview> {
  const asked = [{ host: '127.0.0.1', port: cluster.lbcport }]
  const where: ClusterAccess = { io, servers: io, whom: 'load balancer', asked }
  const look = async () => {
    const shown = overviewOf(await observe(where, new Map()))
    return isAwaited(shown) ? shown : null
  }
  return eventually(what, look, WAIT_MS)
}

/** While the disk is full, the failure shows and the good backups stay. */
async function outlastFullDisk(code: string, fill: () => void, free: () => void): Promise<void> {
  fill()
  const { problems, backup } = await awaitStatus('a failure', (shown) => {
    return shown.backup?.failure?.includes(`can't be written (${code})`)
  })
  expect(problems.map((problem) => problem.code)).toContain('backupFailed')
  expect(backup).toMatchObject({ ageMs: expect.any(Number), everyMs: 1_000 })
  expect(kept()).toEqual(written().slice(-KEEP))
  for (const path of kept()) await readKeystore(io.disk, path, () => {})
  free()
}

/** Stops the schedule. Each kept file must restore every write that was acknowledged before it. */
async function expectRestorable(): Promise<void> {
  const acknowledged = [...load.stored].map(([key, value]) => `${key} ${value}`)
  expect(acknowledged).not.toEqual([])
  await awaitBackups(KEEP + 1) // the first may have begun earlier
  await awaitStatus('no failure', ({ backup }) => backup && !backup.failure)
  await kill(schedule, 'SIGTERM')
  await load.stop()
  expect([0, 143]).toContain(schedule.exitCode)
  const others = readdirSync(to).filter((name) => !/\.(keystore|lock|flock|order)$/.test(name))
  expect(others).toEqual(['notes.txt'])
  // The signal may have come between writing a backup and deleting the oldest.
  expect([KEEP, KEEP + 1]).toContain(kept().length)
  const check = async (path: string, at: number): Promise<void> => {
    const data = join(cluster.directory, `restored-${at}`)
    await Promise.all([
      runCli('store', ['verify', path]),
      runCli('store', ['restore', path, '--data', data]),
    ])
    const { stdout } = await runCli('store', ['keystore', data], { maxBuffer: 2 ** 28 })
    const items = new Set(stdout.split('\n'))
    expect(acknowledged.filter((item) => !items.has(item))).toEqual([])
  }
  await Promise.all(kept().map(check))
}

test("backups continue through a leader's death and write errors", async () => {
  await start(3)
  await awaitBackups(KEEP)
  await cluster.killServer(await cluster.leader())
  // A limit on the file size stands in for a full disk, which only root can set up.
  const limit = (bytes: string) => () => {
    execFileSync('prlimit', ['--pid', `${schedule.pid}`, `--fsize=${bytes}:`])
  }
  await outlastFullDisk('EFBIG', limit('10'), limit('unlimited'))
  await expectRestorable()
}, 120_000)

longTest(
  "backups continue through a leader's death, a reshard and a full disk",
  async () => {
    const diskBytes = 64 * 2 ** 20
    await start(5, diskBytes)
    await awaitBackups(KEEP + 1)
    const leader = await cluster.leader()
    await cluster.killServer(leader)
    await awaitBackups(2)
    cluster.startServer(leader)
    cluster.startServer(await cluster.addServer())
    await awaitStatus('six servers', ({ members }) => {
      return members.filter(({ alive, lastIndex }) => alive && lastIndex).length === 6
    })
    await runCli('store', ['shards', 2, '--lbport', cluster.lbcport])
    await awaitBackups(2)
    await awaitStatus(
      'two shards and a backup',
      ({ shards, backup }) => shards?.length === 2 && backup,
    )
    const filler = join(to, 'filler')
    // A backup in progress frees its temporary files, so keep filling.
    const fill = (): void => {
      try {
        writeFileSync(filler, Buffer.alloc(diskBytes), { flag: 'a' })
      } catch {
        // The disk is full.
      }
    }
    const filling = setInterval(fill, 100)
    onTestFinished(() => clearInterval(filling))
    await outlastFullDisk('ENOSPC', fill, () => {
      clearInterval(filling)
      rmSync(filler)
    })
    await expectRestorable()
    const failures = output.match(/^raftcached backup: .*/gm) ?? []
    console.log(
      `${load.stored.size} writes, ${written().length} backups, and:\n${failures.join('\n')}`,
    )
  },
  600_000,
)
