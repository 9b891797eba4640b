/**
 * Handles a setting that names another directory than the unit's own.
 *
 * The unit's directory always applies: its sandbox can write nowhere else, and the commands look for
 * the data there. A symbolic link moves the data for all of them.
 */
import fs from 'node:fs'
import { resolve } from 'node:path'
import { shellWord } from '../../src/protocol/words.ts'
import { isServerFile } from '../../src/server/log/directory-marks.ts'
import { SettingError } from '../../src/server/setting-error.ts'

/** `PrivateTmp=` makes whatever is there look absent. */
const HIDDEN = /^(\/var)?\/tmp\//
/** With `ProtectHome=` as well, a link to these places would lead nowhere. */
const OUT_OF_REACH = /^\/(home|root|tmp|var\/tmp)\//

/** @throws SettingError if the unit's directory is empty, and the named directory may have data. */
export function assertNoDataMissed(setting: string, named: string, own: string): void {
  if (!isOther(named, own) || hasData(own) !== false) return
  const isHidden = HIDDEN.test(named) && !fs.existsSync(named)
  if (hasData(named) === false && !isHidden) return
  const [from, to] = [shellWord(own), shellWord(resolve(named))]
  const command = OUT_OF_REACH.test(named) ? 'mv' : 'ln -s'
  throw new SettingError(
    `the server would start empty, because the unit uses ${own} whatever ${setting} says. To use the data in ${named}, run: sudo rm -d ${from} && sudo ${command} ${to} ${from}`,
  )
}

export function otherDirectoryWarnings(setting: string, named: string, own: string): string[] {
  if (!isOther(named, own)) return []
  const verdict = `${setting} has no effect, because the unit uses ${own}`
  if (hasData(named))
    return [
      `${verdict}, but ${named} has files too: check which data is current before you delete either`,
    ]
  return [
    `${verdict}: to use another disk, follow docs/guides/maintain.md#move-to-a-larger-disk in /usr/share/doc/raftcached`,
  ]
}

function isOther(named: string, own: string): boolean {
  if (named === '' || resolve(named) === resolve(own)) return false
  try {
    const [a, b] = [fs.statSync(named), fs.statSync(own)]
    return a.dev !== b.dev || a.ino !== b.ino
  } catch {
    return true
  }
}

/** @returns null if this process cannot tell. */
function hasData(directory: string): boolean | null {
  try {
    return fs.readdirSync(directory).some(isServerFile)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? false : null
  }
}
