/**
 * Starts a command. Entry points import only this module statically, because Node.js parses all
 * static imports before it runs the first. Its syntax must be valid in Node.js 12.
 */
import { refuseDebugger } from './no-debugger.ts'

/** As in the `engines` of package.json. */
const [OLDEST_MAJOR, OLDEST_MINOR] = [26, 4]
/** Node.js exits with this status if a program awaits something that can never happen. */
const EXIT_UNSETTLED = 13

export function launch(load: () => Promise<unknown>): void {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
  if (major < OLDEST_MAJOR || (major === OLDEST_MAJOR && minor < OLDEST_MINOR)) {
    process.stderr.write(
      `raftcached needs Node.js ${OLDEST_MAJOR}.${OLDEST_MINOR} or later, but ${process.execPath} is ${process.versions.node}: upgrade Node.js, or install raftcached's .deb or tarball, which include it.\n`,
    )
    process.exit(settingsExitStatus())
  }
  refuseDebugger()
  const onUnsettled = (): void => {
    if (process.exitCode === undefined) process.exitCode = EXIT_UNSETTLED
  }
  process.once('beforeExit', onUnsettled)
  void load().then(() => process.off('beforeExit', onUnsettled))
}

/** `EX_CONFIG` of sysexits.h. */
export const EXIT_CONFIG = 78

/** The exit status for an invalid setting. It is needed even if the flags cannot be parsed. */
export function settingsExitStatus(): number {
  return isSwitchOn('--sysexits', 'RAFTCACHED_SYSEXITS') ? EXIT_CONFIG : 1
}

export function wantsPlainLog(): boolean {
  return isSwitchOn('--plain-log', 'RAFTCACHED_PLAIN_LOG')
}

/** Reads a switch that applies to the whole process, whichever command runs. */
function isSwitchOn(flag: string, variable: string): boolean {
  return process.argv.includes(flag) || /^(1|true|yes|on)$/i.test(process.env[variable] || '')
}
