/** What makes raftcached-serve.service a member of a token cluster. */
import { chmodSync, chownSync, existsSync } from 'node:fs'
import { type ListenPoint, parseListener } from '../../../src/io/listen-points.ts'
import type { FlagName } from '../../../src/options/table.ts'
import type { OptionTexts } from '../../../src/procedures/settings.ts'
import type { Token } from '../../../src/protocol/cluster/token.ts'
import { readTokenFile, writeTokenFile } from '../../lib/credentials/key-file.ts'
import { printWarning } from '../../lib/credentials/secret-file.ts'
import { io } from '../../lib/io.ts'
import type { GivenAddress } from '../../lib/peer-address.ts'
import { idOf } from '../serve/process.ts'
import { environmentWith, serviceOverrides, serviceTokenPath } from '../takeover/environment.ts'
import { ENVIRONMENT_FILE, writeText } from '../takeover/files.ts'
import { CONFIG_FILE, type MemcachedConfig, readConfig } from '../takeover/memcached.ts'
import { propertyOf, SERVICE, SOCKET } from '../takeover/systemd.ts'

/** Outside the data directory, so that a machine with a lost disk joins again. */
export const TOKEN_FILE = '/etc/raftcached/cluster.token'
/** Names the cluster whose sessions an undo has copied to memcached. */
export const COPIED_FROM_FILE = '/etc/raftcached/copied-from'

/** The options of the service, from memcached.conf and its variables. */
export async function serviceOptions(): Promise<MemcachedConfig> {
  return { ...(existsSync(CONFIG_FILE) ? await readConfig() : {}), ...(await serviceOverrides()) }
}

/** null unless the service is set up as a member. */
export async function serviceToken(): Promise<Token | null> {
  const cluster = await serviceTokenPath()
  return cluster !== undefined && existsSync(cluster)
    ? readTokenFile(io.disk, cluster, printWarning)
    : null
}

/** Where the service's clients connect. */
export async function serviceListener(): Promise<ListenPoint> {
  const [listen = ''] = (await propertyOf(SOCKET, 'Listen')).split(' (Stream)')
  return parseListener(listen)
}

export async function saveToken(token: Token): Promise<void> {
  await writeTokenFile(io.disk, TOKEN_FILE, token)
  chownSync(TOKEN_FILE, 0, idOf('-g', (await propertyOf(SERVICE, 'User')) || 'root'))
  chmodSync(TOKEN_FILE, 0o640)
}

/** Takes effect at the next start. @param cleared Variables that the cluster's settings replace. */
export async function enterCluster(
  token: Token,
  { sip, sport }: GivenAddress,
  cleared: readonly FlagName[] = [],
): Promise<void> {
  await writeText(TOKEN_FILE, null)
  await saveToken(token)
  await setVariables({
    ...Object.fromEntries(['volatileCache', ...cleared].map((name) => [name, ''])),
    cluster: TOKEN_FILE,
    sip: sip ?? '',
    sport: String(sport ?? ''),
  })
}

export async function forgetCluster(): Promise<void> {
  await setVariables({ cluster: '', sip: '', sport: '' })
  await writeText(TOKEN_FILE, null)
}

async function setVariables(settings: OptionTexts): Promise<void> {
  await writeText(ENVIRONMENT_FILE, await environmentWith(settings))
}
