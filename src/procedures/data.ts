/** Deletes the service's data, sets it aside, and brings it back. */
import type { ServiceHost } from '../io/service-host.ts'
import {
  isServerFile,
  REMOVED_MARKER,
  SET_ASIDE_MARKER,
  SET_ASIDE_PREFIX,
} from '../server/token/directory.ts'
import { updateJournal } from './journal.ts'
import { DATA_DIRECTORY, WORLD_READABLE } from './names.ts'
import type { ProcedureRun } from './run.ts'
import type { DataState } from './state.ts'

export const REMOVED_FILE = `${DATA_DIRECTORY}/${REMOVED_MARKER}`
export const SET_ASIDE_FILE = `${DATA_DIRECTORY}/${SET_ASIDE_MARKER}`

export async function dataFiles(host: ServiceHost): Promise<string[]> {
  return (await host.list(DATA_DIRECTORY)).filter((name) => name !== 'lost+found')
}

/** The directory itself stays, because it may be a mount point or a link. */
export async function deleteData(host: ServiceHost): Promise<void> {
  for (const name of await dataFiles(host)) await host.remove(`${DATA_DIRECTORY}/${name}`)
}

/** The server moves the data itself, because socket activation may start it at any moment. */
export async function markDataAside(
  { host, io, operator }: ProcedureRun,
  { superseded }: DataState,
): Promise<void> {
  const time = new Date(io.clock.wallMs()).toISOString().replace(/[-:]|\.\d+/g, '')
  const name = (await host.readFile(SET_ASIDE_FILE))?.toString() ?? `${SET_ASIDE_PREFIX}${time}`
  await updateJournal(host, { setAside: name })
  await host.writeFile(SET_ASIDE_FILE, name, WORLD_READABLE)
  const worth = superseded ? 'may have writes that the cluster lacks' : 'can be deleted'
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
