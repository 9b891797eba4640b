/** Backups through pipes, and restores into a running server. Needs gzip and rclone. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { connect } from '../../src/client/client.ts'
import { longTest } from '../support/long.ts'
import { commandPath } from '../support/processes.ts'
import type { Ended } from '../support/run-cli.ts'
import { TestStandalone } from '../support/standalone.ts'
import { Terminal } from '../support/terminal.ts'

vi.setConfig({ testTimeout: 120_000 })

const MIB = 2 ** 20
const RAFTCACHED = `${process.execPath} ${commandPath('raftcached')}`
const UPLOAD = 'gzip --fast | rclone rcat remote:bucket/b.gz'
const DOWNLOAD = 'rclone cat remote:bucket/b.gz | gunzip'

let server: TestStandalone

beforeEach(async () => {
  server = await TestStandalone.prepare()
  mkdirSync(join(server.directory, 'tmp'))
})

afterEach(() => server.stop())

/** Runs a script in which `raftcached` is defined. The rclone remote is a local directory. */
function shell(script: string, address = server.address): Promise<Ended> {
  const { directory: cwd } = server
  const env = {
    PATH: process.env.PATH,
    TMPDIR: join(cwd, 'tmp'),
    RAFTCACHED_SERVER: address,
    RCLONE_CONFIG: '/dev/null',
    RCLONE_CONFIG_REMOTE_TYPE: 'local',
    HOME: cwd,
  }
  const text = `set -eo pipefail; raftcached() { ${RAFTCACHED} "$@"; }; ${script}`
  return new Promise((resolve) => {
    execFile('bash', ['-c', text], { cwd, env }, (error, stdout, stderr) => {
      resolve({ code: error ? Number(error.code) : 0, stdout, stderr })
    })
  })
}

const failure = (message: string) => ({ code: 1, stderr: expect.stringContaining(message) })

test('a backup through gzip and rclone restores the same items, and a partial one nothing', async () => {
  await server.start()
  const client = await connect({ servers: [server.address] })
  const items = { 'user:1': Buffer.from([0, 255, 13, 10]), large: Buffer.alloc(900_000, 'abc') }
  await client.set('user:1', items['user:1'], { flags: 7, expiresInS: 3_600 })
  await client.set('large', items.large)
  expect(await shell(`raftcached backup - | tee b | ${UPLOAD}`)).toMatchObject({
    code: 0,
    stdout: '',
    stderr: expect.stringMatching(/^server .*, 2 items, \d+ bytes\n$/),
  })
  await client.flushAll()
  const terminal = new Terminal([RAFTCACHED, 'backup', '-', '--server', server.address])
  const [verified, restored, live, closed, cut] = await Promise.all([
    shell(`${DOWNLOAD} | raftcached verify -`),
    shell(`${DOWNLOAD} | raftcached restore - --data new
      cmp <(raftcached keystore --full b | sort) <(raftcached keystore --full new | sort)`),
    shell(`${DOWNLOAD} | raftcached restore - --live`),
    shell('raftcached backup - > /dev/full'),
    shell('head -c -1 b | raftcached restore - --data cut'),
    terminal.until('standard output is a terminal'),
  ])
  expect(verified).toMatchObject({ code: 0, stdout: expect.stringMatching(/2 items.*is well\n$/s) })
  expect(restored).toMatchObject({ code: 0, stderr: '' })
  expect(live).toEqual({ code: 0, stdout: 'restored 2 items\n', stderr: '' })
  expect(closed).toMatchObject(failure("standard output can't be written (ENOSPC)"))
  expect(cut).toMatchObject(failure('raftcached restore: standard input: cut short'))
  expect(await terminal.ended()).toBe(1)
  expect(Object.fromEntries(await client.get(Object.keys(items)))).toEqual(items)
  await client.close()
  const text = await server.connect()
  expect(await text.request('mg user:1 f t\r\n')).toMatch(/^HD f7 t3[56]\d\d$/)
  text.close()

  // The backup is remembered across a crash.
  await server.kill()
  const failed = await shell('raftcached backup - | raftcached verify -')
  expect(failed).toMatchObject({ ...failure('standard input is empty'), stdout: '' })
  await server.start()
  const metrics = await (await fetch(`http://127.0.0.1:${server.port + 1}/metrics`)).text()
  expect(metrics).toMatch(/^raftcached_backup_age_seconds \d/m)
  expect(readdirSync(server.directory).filter((name) => ['-', 'cut'].includes(name))).toEqual([])
  expect(readdirSync(join(server.directory, 'tmp'))).toEqual([])
})

test('a backup and an export write to pipes and through links, and replace neither', async () => {
  await server.start()
  const client = await connect({ servers: [server.address] })
  await client.set('large', 'x'.repeat(900_000))
  await client.close()
  const { code, stderr } = await shell(`mkfifo pipe; ln -s pipe link; ln -s /proc/self/fd/1 stdout
    cat pipe > piped & raftcached backup link --force; wait
    cat pipe > lines & raftcached client export pipe --force; wait
    raftcached backup stdout > redirected
    ln -s target dangling; raftcached backup dangling
    test -p pipe -a -L link -a -L stdout -a -L dangling
    for file in piped redirected target; do test "$(tail -n 1 $file | cut -c -4)" = 'end '; done
    test "$(wc -c < lines)" -gt 900000`)
  expect(code, stderr).toBe(0)
})

test('a live restore respects locks, state bits and the size limit', async () => {
  await server.start()
  const text = await server.connect()
  const send = async (...requests: string[]): Promise<void> => {
    for (const request of requests) await text.request(`${request}\r\n`)
  }
  await send('ms lock 2 ME T600 H\r\nme', 'mg placeholder N600', 'ms stale 1\r\nv', 'md stale I')
  await send('ms taken 1\r\nv', 'ms plain 1\r\nv', `ms large 5000\r\n${'x'.repeat(5_000)}`)
  const exported = await shell('raftcached backup b > /dev/null; raftcached client export -')
  const keys = exported.stdout.match(/(?<="key":")\w+/g)?.sort()
  expect(keys).toEqual(['large', 'lock', 'placeholder', 'plain', 'stale', 'taken'])
  await send('flush_all', 'ms taken 2 ME T600 H\r\nme', 'ms plain 3\r\nnew')
  const restored = await shell(
    'raftcached config item-size 2k; raftcached restore b --live --overwrite',
  )
  expect(restored).toMatchObject(failure('skipping the key large: its value is too large'))
  expect(restored.stdout).toContain(
    'restored 1 item, 1 held lock left alone, 3 locks, placeholders or invalidated items skipped, 1 too large',
  )
  expect(await text.request('mg taken s\r\n')).toBe('HD s2')
  expect(await text.request('mg plain s\r\n')).toBe('HD s1')
  expect((await server.stats()).curr_items).toBe('2')
  text.close()
})

longTest(
  'backup, verify and a live restore use less memory than the data',
  async () => {
    await server.start('-m', '2048')
    const client = await connect({ servers: [server.address] }, { timeoutMs: 60_000 })
    const valueAt = (at: number): Buffer =>
      Buffer.alloc(64 * 1024, createHash('sha512').update(`${at}`).digest())
    const count = (process.env.LONG ? 16 : 6) * 1024
    const inBatches = async (each: (at: number) => Promise<unknown>): Promise<void> => {
      for (let first = 0; first < count; first += 128) {
        await Promise.all(Array.from({ length: 128 }, (_, at) => each(first + at)))
      }
    }
    await inBatches((at) => client.set(`k${at}`, valueAt(at), { flags: at }))
    const measured = (name: string): string =>
      `${process.execPath} --import 'data:text/javascript,import fs from "node:fs"; process.on("exit", () => fs.writeFileSync("${name}.kib", String(process.resourceUsage().maxRSS)))' ${commandPath('store')} ${name}`
    expect(await shell(`${measured('backup')} - | ${UPLOAD}`)).toMatchObject({ code: 0 })
    const verified = await shell(`${DOWNLOAD} | ${measured('verify')} -`)
    expect(verified.stdout).toContain(`${count} items, ${(count * MIB) / 16} bytes of values`)
    await client.flushAll()
    const restored = await shell(`${DOWNLOAD} | ${measured('restore')} - --live`)
    expect(restored).toMatchObject({ code: 0, stdout: `restored ${count} items\n` })
    await inBatches(async (at) => {
      const item = await client.gets(`k${at}`)
      expect([item?.flags, item?.value.equals(valueAt(at))]).toEqual([at, true])
    })
    await client.close()
    for (const name of ['backup', 'verify', 'restore']) {
      const mib = Number(readFileSync(join(server.directory, `${name}.kib`), 'utf8')) / 1024
      console.log(`raftcached ${name}: at most ${Math.round(mib)} MiB resident`)
      expect(mib).toBeLessThan(256)
    }
  },
  900_000,
)
