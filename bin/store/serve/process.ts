/** The process options of memcached: `-d`, `-u` and `-P`. */
import { spawn } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import { explain } from '../../../src/admin/explain.ts'
import type { Logger } from '../../../src/io/logger.ts'
import { idOf } from '../../../src/io/run-program.ts'
import { assertNoStream } from '../../lib/destination.ts'
import { io } from '../../lib/io.ts'
import { isLocalService } from '../../lib/local-service.ts'
import { throwOf } from '../../lib/service.ts'
import { BACKGROUND, REPORT_FD, reportStart, type StartReport } from '../../lib/start-report.ts'

/**
 * Runs this command again in a new session, and waits until it serves clients.
 * @returns its startup message. @throws Error with the reason if it failed to start.
 */
export async function startInBackground(logfile: string | undefined): Promise<string> {
  const log = logfile === undefined ? 'ignore' : openLog(logfile)
  const child = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    detached: true,
    stdio: ['ignore', log, log, 'pipe'],
    env: { ...process.env, [BACKGROUND]: '1' },
  })
  let text = ''
  await new Promise((resolve, reject) => {
    child.once('error', reject)
    const pipe = child.stdio[REPORT_FD] as Readable
    pipe.setEncoding('utf8').on('data', (chunk) => {
      text += chunk
    })
    pipe.once('close', resolve)
  })
  child.unref()
  if (text === '') throw new Error('the server exited at startup: run it without -d to see why')
  const { isStarted, message } = JSON.parse(text) as StartReport
  if (!isStarted) throw new Error(message)
  return `process ${child.pid}: ${message}`
}

function openLog(path: string): number {
  try {
    return fs.openSync(path, 'a', 0o640)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new Error(`${path} can't be written (${code}): choose another logfile`)
  }
}

/** Runs `start`. In the background, also passes its message or error to the waiting parent. */
export async function reportingStart(start: () => Promise<string>): Promise<void> {
  try {
    reportStart({ isStarted: true, message: await start() })
  } catch (error) {
    reportStart({ isStarted: false, message: explain(error) })
    throw error
  }
}

export function isRoot(): boolean {
  return process.getuid?.() === 0
}

/**
 * As root: creates a missing data directory for the user, and gives up privileges for good. An
 * existing directory is never reassigned, because it may hold other files.
 * @param name Without one, the process remains root.
 */
export async function becomeUser(name: string | undefined, directory: string): Promise<void> {
  const [uid, gid] = name === undefined ? [0, 0] : [idOf('-u', name), idOf('-g', name)]
  if (!fs.existsSync(directory)) await createFor(uid, gid, directory).catch(throwOf(directory))
  if (uid === 0) return
  // Groups come first, because only root may change them.
  process.setgroups?.([])
  process.setgid?.(gid)
  process.setuid?.(uid)
  try {
    fs.accessSync(directory, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK)
  } catch {
    throw new Error(
      `user ${name} can't use ${directory}: run chown -R ${name} on it and make its parents accessible, or choose another --data`,
    )
  }
}

/** The directory gets its name last, so that a failure leaves none that the user can't write. */
async function createFor(uid: number, gid: number, directory: string): Promise<void> {
  const parent = dirname(directory)
  const missing: string[] = []
  for (let path = parent; !fs.existsSync(path); path = dirname(path)) missing.push(path)
  await io.disk.makeDirectory(parent)
  // Servers of other users may come to share the parents.
  for (const path of missing) fs.chmodSync(path, 0o755)
  if (uid === 0) return io.disk.makeDirectory(directory)
  // Without CAP_CHOWN and CAP_DAC_OVERRIDE, the user must create the directory, and root needs the
  // user's group to move it.
  process.setegid?.(gid)
  const staging = fs.mkdtempSync(`${directory}.new-`)
  const created = join(staging, 'data')
  try {
    if (fs.statSync(staging).gid !== gid) fs.chownSync(staging, 0, gid) // a set-group-ID parent
    fs.chmodSync(staging, 0o770)
    asUser(uid, () => {
      fs.mkdirSync(created)
      fs.chmodSync(created, 0o770)
    })
    fs.chmodSync(staging, 0o700) // from here on, no other member of the group can replace it
    const found = fs.lstatSync(created)
    if (!found.isDirectory() || found.uid !== uid) throw new Error(`${created} has been replaced`)
    fs.renameSync(created, directory)
    asUser(uid, () => fs.chmodSync(directory, 0o700))
  } finally {
    for (const path of [created, staging]) removeIfEmpty(path)
    process.setegid?.(0)
  }
  await io.disk.syncDirectory(parent)
}

function removeIfEmpty(path: string): void {
  try {
    fs.rmdirSync(path)
  } catch {
    // It has been renamed, or it has a name that no later start uses.
  }
}

function asUser(uid: number, act: () => void): void {
  process.seteuid?.(uid)
  try {
    act()
  } finally {
    process.seteuid?.(0)
  }
}

/** Writes the file, and removes it on exit. As in memcached, a failure is only logged. */
export function writePidFile(logger: Logger, path: string): void {
  const text = `${process.pid}\n`
  const temporary = `${path}.tmp`
  try {
    assertNoStream(path)
    assertNoStream(temporary)
    // Create the file anew, so that a symbolic link in a shared directory is not followed.
    fs.rmSync(temporary, { force: true })
    fs.writeFileSync(temporary, text, { flag: 'wx', mode: 0o644 })
    if (isLocalService) fs.chmodSync(temporary, 0o644) // the unit's umask is for the data
    fs.renameSync(temporary, path)
  } catch (error) {
    const { code = 'not a regular file' } = error as NodeJS.ErrnoException
    return logger.warn({}, `the pid file ${path} can't be written (${code}): check -P`)
  }
  process.once('exit', () => {
    try {
      if (fs.readFileSync(path, 'utf8') === text) fs.unlinkSync(path)
    } catch {
      // It is already gone.
    }
  })
}
