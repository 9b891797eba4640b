/**
 * The data directory lock between real processes: this version, with all or only some of its
 * locking methods, and earlier releases, which lock only through the addon.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { suiteDirectory, testDirectory } from '../../support/directories.ts'
import { kill } from '../../support/processes.ts'
import { ROOT } from '../../support/root.ts'

const BUILT = join(ROOT, 'dist/src/io/lock.js')

/** Perl is on every Debian machine, util-linux 2.41 is not. */
const NEWER_FLOCK = `#!/usr/bin/perl
exec '/usr/bin/flock', @ARGV if $ARGV[0] ne '--fcntl';
open(my $file, '+<&=', 3) or die;
my $lock = pack('s s x4 q q l x4', 1, 0, 0, 0, 0); # F_WRLCK, all of it
fcntl($file, 37, $lock) and exit 0; # F_OFD_SETLK
$!{EAGAIN} ? exit 1 : die "flock: $!\\n";
`

/** Says what came of it, and stays where it has the lock. */
const HOLDER = `
  const [module, path] = process.argv.slice(1)
  const { lockFile } = await import(module)
  const lock = await lockFile(path).catch(({ message }) => message)
  console.log(lock === null ? 'taken' : lock.release ? 'held' : lock)
  if (lock?.release) setInterval(() => {}, 1_000_000)`

const RELEASE = `
  import { open } from 'node:fs/promises'
  import { tryLock } from 'fs-native-extensions'
  const handle = await open(process.argv[2], 'a+')
  const isHeld = tryLock(handle.fd)
  console.log(isHeld ? 'held' : 'taken')
  if (isHeld) setInterval(() => handle.fd, 1_000_000)`

interface Way {
  readonly hasAddon: boolean
  /** What PATH has. */
  readonly flock: 'util-linux' | 'newer' | 'none'
}

const BOTH: Way = { hasAddon: true, flock: 'util-linux' }
const WAYS = {
  'the release': null,
  'addon and flock': BOTH,
  'the addon alone': { hasAddon: true, flock: 'none' },
  'flock alone': { hasAddon: false, flock: 'util-linux' },
  "a newer util-linux's flock alone": { hasAddon: false, flock: 'newer' },
} as const satisfies Record<string, Way | null>
type Name = keyof typeof WAYS
const NAMES = Object.keys(WAYS) as Name[]

const programs = suiteDirectory()
let data: string
const children: ChildProcess[] = []

beforeAll(() => {
  for (const folder of ['util-linux', 'newer', 'none']) fs.mkdirSync(join(programs, folder))
  fs.symlinkSync('/usr/bin/flock', join(programs, 'util-linux', 'flock'))
  fs.writeFileSync(join(programs, 'newer', 'flock'), NEWER_FLOCK, { mode: 0o755 })
  // Here it finds no addon.
  fs.copyFileSync(BUILT, join(programs, 'lock.mjs'))
})

beforeEach(() => {
  data = testDirectory()
})
afterEach(async () => {
  await Promise.all(children.splice(0).map((child) => kill(child)))
})

/** Starts a process that locks the directory. */
async function lock(way: Way | null): Promise<{ outcome: string; child: ChildProcess }> {
  const script = way ? HOLDER : RELEASE
  const module = way?.hasAddon === false ? join(programs, 'lock.mjs') : BUILT
  const args = [module, join(data, 'lock')]
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, ...args], {
    cwd: ROOT,
    env: { PATH: way ? join(programs, way.flock) : '' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  children.push(child)
  const outcome = await new Promise<string>((resolve) => {
    child.stdout?.once('data', (text) => resolve(String(text).trim()))
  })
  return { outcome, child }
}

/** Elsewhere the system does not list what a process of another container holds by flock(2). */
const IS_FIRST_CONTAINER =
  process.platform === 'linux' && fs.readlinkSync('/proc/self/ns/pid') === 'pid:[4026531836]'

function canSee(first: Name, second: Name): boolean {
  const [one, other] = [WAYS[first], WAYS[second]]
  const isFlockAlone = one !== null && !one.hasAddon && one.flock !== 'newer'
  if (!isFlockAlone) return true
  return other !== null && (other.flock !== 'none' || IS_FIRST_CONTAINER)
}

const pairs = NAMES.flatMap((first) => NAMES.map((second) => [first, second] as const))

describe.runIf(process.platform === 'linux')('only one process can lock a directory', () => {
  test.each(pairs.filter((pair) => canSee(...pair)))('%s, then %s', async (first, second) => {
    const holder = await lock(WAYS[first])
    expect(holder.outcome).toBe('held')
    expect((await lock(WAYS[second])).outcome).toBe('taken')
    await kill(holder.child)
    expect((await lock(WAYS[second])).outcome).toBe('held')
  })

  test('when several start at once', async () => {
    const ways = [BOTH, WAYS['flock alone'], BOTH, WAYS['flock alone']]
    const outcomes = (await Promise.all(ways.map(lock))).map(({ outcome }) => outcome)
    expect(outcomes.sort()).toEqual(['held', 'taken', 'taken', 'taken'])
  })

  test('if no locking method is available, one line says why and what to install', async () => {
    const { outcome } = await lock({ hasAddon: false, flock: 'none' })
    expect(outcome).toMatch(
      /^\S+ can't be locked against a second process \(.*\): install util-linux/,
    )
    expect(outcome).toContain(
      'the flock program is not installed; fs-native-extensions: Cannot find',
    )
    expect(outcome).not.toContain('\n')
  })
})
