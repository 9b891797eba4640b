/**
 * Preserves the effect of nohup. Node resets ignored signals when it starts and in its children, so
 * whether SIGHUP was ignored has to be inferred, and the command has to be told again.
 */
import fs from 'node:fs'
import { constants } from 'node:os'
import { delimiter, join } from 'node:path'
import { HAS_TERMINAL, MAY_BE_UNDER_NOHUP } from '../../lib/signals.ts'
import { readProcFile } from './process-table.ts'

const HANGUP_BIT = 1n << BigInt(constants.signals.SIGHUP - 1)
/** These shells put the path of the program that they run into the variable `_`. */
const SHELL = /^-?(bash|zsh)$/
const DEFAULT_PATH = '/usr/bin:/bin'
/** nohup would take a terminal from the command. A shell does not, but may drop odd variables. */
const WRAPPER = HAS_TERMINAL ? ['sh', '-c', 'trap "" HUP; exec "$@"', 'sh'] : ['nohup']

/** In doubt, a hangup is ignored: that never ends a job that was meant to survive. */
export function isHangupIgnored(): boolean {
  if (hasHangupIn('SigIgn', process.ppid)) return true
  return MAY_BE_UNDER_NOHUP && !wasStartedByShell()
}

/** Whether a process has installed a handler for SIGHUP; false if that is unknown. */
export function catchesHangup(pid: number): boolean {
  return hasHangupIn('SigCgt', pid)
}

/** The command line that runs `command` with SIGHUP ignored, in the same process. */
export function ignoringHangup(command: readonly string[]): readonly string[] {
  const [program = ''] = command
  const [wrapper = ''] = WRAPPER
  // A program that cannot run is started directly, which reports the reason.
  const canWrap = isRunnable(wrapper) && isRunnable(program) && !program.startsWith('-')
  return canWrap ? [...WRAPPER, ...command] : command
}

function hasHangupIn(set: 'SigIgn' | 'SigCgt', pid: number): boolean {
  const mask = new RegExp(`^${set}:\\s*(\\w+)`, 'm').exec(readProcFile(pid, 'status'))?.[1]
  return (BigInt(`0x${mask ?? 0}`) & HANGUP_BIT) !== 0n
}

/** Whether a shell ran this program directly, and therefore not through nohup. */
function wasStartedByShell(): boolean {
  const isOwnPath = [process.execPath, process.argv[1]].some((path) => {
    return path !== undefined && isSameFile(path, process.env._ ?? '')
  })
  return isOwnPath && SHELL.test(readProcFile(process.ppid, 'comm').trim())
}

function isSameFile(a: string, b: string): boolean {
  try {
    return fs.realpathSync(a) === fs.realpathSync(b)
  } catch {
    return false
  }
}

function isRunnable(program: string): boolean {
  const directories = (process.env.PATH ?? DEFAULT_PATH).split(delimiter)
  const paths = program.includes('/') ? [program] : directories.map((each) => join(each, program))
  return paths.some((path) => {
    try {
      fs.accessSync(path, fs.constants.X_OK)
      return fs.statSync(path).isFile()
    } catch {
      return false
    }
  })
}
