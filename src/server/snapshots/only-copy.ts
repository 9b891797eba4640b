/** Recognizes the only copy of the data. No peer can repair that, so a start must leave its damage alone. */
import type { Disk } from '../../io/io.ts'
import { BLOCK_SUMS, parseBlockSums } from '../keystore/block-sums.ts'
import {
  KeystoreCorruptError,
  type KeystoreHeader,
  parseFirstLine,
  readKeystoreHeader,
} from '../keystore/keystore-file.ts'
import { identityIn } from '../log/identity.ts'
import { findIntactEntries, type IntactLog } from '../log/intact-entries.ts'
import { voterIds } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import { SettingError } from '../setting-error.ts'

export function corruptionError(directory: string, what: string): Error {
  return new SettingError(
    `${what}; no other server has this data, so nothing was repaired: put a good copy of the file back, run raftcached recover --data ${directory} to see what can be saved, or restore a backup`,
  )
}

/** Whether the server's group accepts writes that only this server has. */
export async function isOnlyCopy(
  disk: Disk,
  directory: string,
  groupAt: string,
  clusterId: string,
): Promise<boolean> {
  const header = await intactHeader(disk, groupAt)
  const config = newestConfig(header, await findIntactEntries(disk, `${groupAt}/log`, clusterId))
  if (config?.growth !== 'on') return config?.members.length === 1 && config.floor === 1
  // A learner cannot repair the only voter.
  return voterIds(config)[0] === (await identityIn(disk, directory))?.serverId
}

export function newestConfig(
  header: KeystoreHeader | null,
  { entries }: IntactLog,
): Config | undefined {
  const logged = entries.findLast(({ config, index }) => config && index > (header?.index ?? 0))
  return logged?.config ?? header?.config
}

/** Must precede the replacement of the keystore file, or the checksums would vouch for the new one. */
export async function removeBlockSums(disk: Disk, groupAt: string): Promise<void> {
  if (await disk.fileId(`${groupAt}/${BLOCK_SUMS}`)) await disk.remove(`${groupAt}/${BLOCK_SUMS}`)
}

/** The header of the keystore file, or else its copy beside the block checksums. */
export async function intactHeader(disk: Disk, groupAt: string): Promise<KeystoreHeader | null> {
  const header = await readKeystoreHeader(disk, `${groupAt}/keystore`).catch((error) => {
    if (error instanceof KeystoreCorruptError) return null
    throw error
  })
  if (header) return header
  const sums = await disk.readFile(`${groupAt}/${BLOCK_SUMS}`)
  return (sums && parseFirstLine(parseBlockSums(sums).firstLine)?.header) ?? null
}
