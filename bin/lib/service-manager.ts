/** Tells systemd or a container engine how a long-running command is doing. */
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import type { Command } from 'commander'
import { addOptions } from '../../src/options/parser.ts'
import type { OptionCommand } from '../../src/options/row.ts'
import { optionsOf } from '../../src/options/table.ts'
import { settingsExitStatus } from './launch.ts'
import { LossyOutput } from './lossy-output.ts'

/** The priorities of syslog(3). */
const PRIORITIES = { fatal: 2, error: 3, warn: 4, info: 6, debug: 7, trace: 7 } as const
const HEALTH_MS = 5_000
const NOTIFY_AGAIN_MS = 1_000
/** Each waits for 5 s, and the unit allows an hour for a start. */
const NOTIFY_ATTEMPTS_MAX = 600

export type LogLevel = keyof typeof PRIORITIES

/** systemd names the device and inode of its stream, so a redirected stream does not match. */
function isJournal(): boolean {
  const { JOURNAL_STREAM: stream } = process.env
  if (stream === undefined) return false
  const { dev, ino } = fs.fstatSync(2, { bigint: true })
  return stream === `${dev}:${ino}`
}

export const IS_JOURNAL = isJournal()

/** Marks the lines of standard error for the journal, which removes the mark; see sd-daemon(3). */
export function withPriority(level: LogLevel, lines: string): string {
  return IS_JOURNAL ? lines.replace(/^(?=.)/gm, `<${PRIORITIES[level]}>`) : lines
}

/** Reports an error without blocking on standard error. */
export function printError(text: string): void {
  new LossyOutput(2).write(withPriority('error', text))
}

/** Adds a long-running command's options from the table, and applies `--sysexits` to their errors. */
export function addServiceOptions(command: Command, name: OptionCommand): Command {
  addOptions(command, name)
  if (!optionsOf(name).some((option) => option.name === 'sysexits')) return command
  return command.exitOverride(({ exitCode }) => {
    process.exit(exitCode === 0 ? 0 : settingsExitStatus())
  })
}

/** Reports that startup is complete. */
export function reportReady(): void {
  notifySystemd()
  keepHealthFileFresh()
}

/** Node.js has no Unix datagram sockets, so systemd's own program sends the notification. */
export function notifySystemd(attemptsLeft = NOTIFY_ATTEMPTS_MAX): void {
  if (!process.env.NOTIFY_SOCKET) return
  execFile('systemd-notify', ['--ready'], (error) => {
    if (!error) return
    // The program gives up on a busy systemd, which then ignores the message. systemctl kill ends it too.
    const hasRun = typeof error.code !== 'string'
    if (hasRun && attemptsLeft > 1)
      setTimeout(notifySystemd, NOTIFY_AGAIN_MS, attemptsLeft - 1).unref()
    else printError(`systemd-notify has failed (${error.code}): use Type=exec in the unit\n`)
  })
}

/** Whether this process runs in our container image. */
export function isInImage(): boolean {
  return Boolean(process.env.RAFTCACHED_HEALTH_FILE)
}

/** The image's health check reads the file's age, which works for every command, port and login. */
function keepHealthFileFresh(): void {
  const { RAFTCACHED_HEALTH_FILE: path } = process.env
  if (!path) return
  // A failure leaves the file old or absent, which the health check reports.
  const touch = (): void => fs.writeFile(path, `${process.pid}\n`, () => {})
  touch()
  setInterval(touch, HEALTH_MS).unref()
}
