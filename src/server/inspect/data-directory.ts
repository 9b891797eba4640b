/** Classifies a directory to inspect: server data, group data, or only log segments. */
import type { Disk } from '../../io/io.ts'
import { GROUP, groupDirectory } from '../log/group-directory.ts'
import { decodeIdentity, type Identity } from '../log/identity.ts'
import { segmentSequence } from '../log/segment.ts'

export interface DataDirectory {
  /** The given path, without trailing slashes. */
  readonly path: string
  /** Whether this is a full server directory, including the identity and vote. */
  readonly isServer: boolean
  /** null if missing, corrupt, or not a server directory. */
  readonly identity: Identity | null
  /** null if unknown. */
  readonly group: number | null
  readonly logDirectory: string
  /** Directory of the keystore file; null if the path contains only a log. */
  readonly groupDirectory: string | null
}

/** @throws Error if the directory contains no server data. */
export async function findData(disk: Disk, named: string): Promise<DataDirectory> {
  const path = named.replace(/(?<=.)\/+$/, '')
  const names = await listNames(disk, path)
  if (names.some((name) => segmentSequence(name) !== null)) {
    const part = { isServer: false, identity: null, group: null }
    return { path, ...part, logDirectory: path, groupDirectory: null }
  }
  const log = await disk.list(`${path}/log`)
  if (names.includes('keystore') || log.some((name) => segmentSequence(name) !== null)) {
    const part = { isServer: false, identity: null, group: null }
    return { path, ...part, logDirectory: `${path}/log`, groupDirectory: path }
  }
  const bytes = await disk.readFile(`${path}/identity`)
  const identity = bytes && decodeIdentity(bytes)
  const isServer = bytes !== null || names.includes('vote') || names.includes('groups')
  if (!isServer) throw new Error(await nothingIn(disk, path, names))
  const group = await groupOf(disk, path, identity)
  return {
    path,
    isServer,
    identity,
    group: GROUP,
    logDirectory: `${group}/log`,
    groupDirectory: group,
  }
}

/** Whether the path is a file, such as a backup, rather than a directory. */
export async function isFile(disk: Disk, path: string): Promise<boolean> {
  try {
    await disk.list(path)
    return false
  } catch (error) {
    if ((error as { code?: string }).code !== 'ENOTDIR') throw error
    return true
  }
}

async function listNames(disk: Disk, path: string): Promise<string[]> {
  if (await isFile(disk, path)) throw new Error(`${path} is a file: name the directory it is in`)
  return disk.list(path)
}

/** The group directory that the identity specifies or, without an identity, the only one. */
async function groupOf(disk: Disk, path: string, identity: Identity | null): Promise<string> {
  if (identity) return groupDirectory(path, GROUP, identity.clusterId ?? '')
  const names = await disk.list(`${path}/groups`)
  if (names.length > 1) {
    const list = names.map((name) => `${path}/groups/${name}`).join(' or ')
    throw new Error(
      `${path}/identity does not identify the active group directory: specify ${list}`,
    )
  }
  return `${path}/groups/${names[0] ?? GROUP}`
}

/** Error text for a directory without data. Suggests a server subdirectory if there is one. */
async function nothingIn(disk: Disk, path: string, names: readonly string[]): Promise<string> {
  const why = `${path} ${names.length === 0 ? 'is empty or missing' : "is no server's data"}`
  for (const name of names) {
    const isData = await disk.readFile(`${path}/${name}/identity`).catch(() => null)
    if (isData) return `${why}: name a server's directory, such as ${path}/${name}`
  }
  return `${why}: name a backup file, or a server's directory such as ./data/srv-7001`
}
