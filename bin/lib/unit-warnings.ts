/** Brings the warnings of the proxy's and the backups' units, which report to no server, to `raftcached status`. */
import fs from 'node:fs'
import { printableMessage } from '../../src/protocol/printable.ts'

const UNITS = ['raftcached-proxy', 'raftcached-backup']

/** systemd removes the file when the unit stops. */
export function publishUnitWarnings(warnings: readonly string[]): void {
  const directories = process.env.RUNTIME_DIRECTORY?.split(':') ?? []
  const unit = UNITS.find((name) => directories.includes(`/run/${name}`))
  if (unit === undefined) return
  try {
    fs.writeFileSync(fileOf(unit), warnings.join('\n'))
    fs.chmodSync(fileOf(unit), 0o644)
  } catch {
    // The log has the warnings too.
  }
}

export function localUnitWarnings(): string[] {
  return UNITS.flatMap((unit) => {
    const isEnabled = fs.existsSync(`/etc/systemd/system/multi-user.target.wants/${unit}.service`)
    if (isEnabled && !fs.existsSync(`/run/${unit}`))
      return `${unit}.service is enabled, but does not run: see sudo journalctl -u ${unit}`
    try {
      const lines = readWithoutFollowing(fileOf(unit)).split('\n').filter(Boolean)
      return lines.map((line) => `${unit}.service: ${printableMessage(line)}`)
    } catch {
      return []
    }
  })
}

/** Root may be the reader, and the unit's user can replace the file by a link or a pipe. */
function readWithoutFollowing(path: string): string {
  const file = fs.openSync(path, fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK)
  try {
    return fs.readFileSync(file, 'utf8')
  } finally {
    fs.closeSync(file)
  }
}

function fileOf(unit: string): string {
  return `/run/${unit}/warnings`
}
