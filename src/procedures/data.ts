/** Deletes the service's data, sets it aside, and brings it back. */
import type { ServiceHost } from '../io/service-host.ts'
import {
  INTERRUPTED_PREFIX,
  isServerFile,
  REMOVED_MARKER,
  SET_ASIDE_MARKER,
  SET_ASIDE_PREFIX,
} from '../server/log/directory-marks.ts'
import { readJournal, updateJournal } from './journal.ts'
import { recordLoss } from './last-pass.ts'
import { DATA_DIRECTORY, WORLD_READABLE } from './names.ts'
import type { ProcedureRun } from './run.ts'
import type { DataState } from './state.ts'

export const REMOVED_FILE = `${DATA_DIRECTORY}/${REMOVED_MARKER}`
export const SET_ASIDE_FILE = `${DATA_DIRECTORY}/${SET_ASIDE_MARKER}`

export async function dataFiles(host: ServiceHost): Promise<string[]> {
  return (await host.list(DATA_DIRECTORY)).filter(
    (name) => name !== 'lost+found' && !name.startsWith(INTERRUPTED_PREFIX),
  )
}

/**
 * Empties the directory, which itself stays, because it may be a mount point or a link. The data of a
 * takeover that has reached its switch may be the only copy of some items, so it is only moved.
 */
export async function discardData(host: ServiceHost, say: (line: string) => void): Promise<void> {
  const { lossFromMs } = (await readJournal(host)) ?? {}
  const names = await dataFiles(host)
  if (lossFromMs === undefined) {
    for (const name of names) await host.remove(`${DATA_DIRECTORY}/${name}`)
    return
  }
  const aside = `${DATA_DIRECTORY}/${await unusedName(host, INTERRUPTED_PREFIX)}`
  await host.makeDirectory(aside, 0o700)
  for (const name of names) await host.rename(`${DATA_DIRECTORY}/${name}`, `${aside}/${name}`)
  await recordLoss(host, {})
  say(`The outdated data of the interrupted takeover is in ${aside}, and can be deleted.`)
}

/** The time alone may name an existing subdirectory, after a quick rerun or if the clock was set back. */
async function unusedName(host: ServiceHost, prefix: string): Promise<string> {
  const base = prefix + new Date(host.io.clock.wallMs()).toISOString().replace(/[-:]|\.\d+/g, '')
  const names = await host.list(DATA_DIRECTORY)
  let name = base
  for (let count = 2; names.includes(name); count++) name = `${base}-${count}`
  return name
}

/** The server moves the data itself, because socket activation may start it at any moment. */
export async function markDataAside(
  { host, operator }: ProcedureRun,
  { superseded }: DataState,
): Promise<void> {
  const name =
    (await host.readFile(SET_ASIDE_FILE))?.toString() ?? (await unusedName(host, SET_ASIDE_PREFIX))
  await updateJournal(host, { setAside: name })
  await host.writeFile(SET_ASIDE_FILE, name, WORLD_READABLE)
  const worth = superseded
    ? 'may have writes that the cluster lacks'
    : 'can be deleted after the join'
  operator.say(`The earlier data moves to ${DATA_DIRECTORY}/${name}, and ${worth}.`)
}

/**
 * Replaces the files of a stopped member that has never joined by the data that it has set aside.
 * The marker returns first, so after an interruption the member sets everything aside again.
 */
export async function restoreData(host: ServiceHost, name: string): Promise<void> {
  const aside = `${DATA_DIRECTORY}/${name}`
  const files = await host.list(aside)
  if (files.length > 0 && !(await host.stat(SET_ASIDE_FILE))) {
    for (const file of (await host.list(DATA_DIRECTORY)).filter(isServerFile))
      await host.remove(`${DATA_DIRECTORY}/${file}`)
    await host.writeFile(SET_ASIDE_FILE, name, WORLD_READABLE)
  }
  for (const file of files) await host.rename(`${aside}/${file}`, `${DATA_DIRECTORY}/${file}`)
  await host.remove(aside)
}
