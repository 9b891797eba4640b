/** What makes raftcached-serve.service a member of a token cluster. */
import { changeAllShards } from '../admin/ask-leader.ts'
import type { ClusterAccess } from '../admin/cluster.ts'
import { accessByKey } from '../admin/machines.ts'
import { keyOf } from '../auth/cluster-keys.ts'
import type { Warn } from '../auth/key-lines.ts'
import { currentTokenIn, linesWithToken, parseKeyFile } from '../auth/key-lines.ts'
import type { Io } from '../io/io.ts'
import { addressText, isLoopback } from '../io/io.ts'
import type { ListenPoint } from '../io/listen-points.ts'
import { dialAddress } from '../io/listen-points.ts'
import type { ServiceHost } from '../io/service-host.ts'
import { linesOf } from '../options/text-file.ts'
import { NO_BYTES } from '../protocol/bytes.ts'
import type { Token } from '../protocol/cluster/token.ts'
import type { GivenAddress } from '../server/discovery/token/peer-address.ts'
import { JOIN_DIRECTORY, SERVICE, TOKEN_FILE } from './names.ts'
import type { ProcedureRun } from './run.ts'
import { serviceTokenPath, setServiceOptions } from './service-options.ts'
import type { OptionTexts } from './settings.ts'

/** null unless the service is set up as a member. */
export async function serviceToken(host: ServiceHost, warn?: Warn): Promise<Token | null> {
  const path = await serviceTokenPath(host)
  const bytes = path === undefined ? null : await host.readFile(path)
  return bytes && currentTokenIn(bytes, path as string, warn)
}

/** The keys that the service accepts. It sends with the first. */
export async function serviceKeys(host: ServiceHost): Promise<string[]> {
  const path = (await serviceTokenPath(host)) ?? TOKEN_FILE
  return parseKeyFile((await host.readFile(path)) ?? NO_BYTES, path)
}

/** The keys of a rotation stay, unless the token brings another key. */
export async function saveToken(host: ServiceHost, token: Token): Promise<void> {
  const path = (await serviceTokenPath(host)) ?? TOKEN_FILE
  const before = (await serviceToken(host)) && (await host.readFile(path))
  const lines = before && parseKeyFile(before, path)[0] === token.key ? linesOf(before, path) : []
  const text = `${linesWithToken(lines, token).join('\n')}\n`
  if (text === before?.toString()) return
  const [{ user }] = await host.units(SERVICE)
  const { gid } = await host.userIds(user || 'root')
  await host.writeFile(path, text, { mode: 0o640, uid: 0, gid })
}

export function addressOptions({ sip, sport }: GivenAddress): OptionTexts {
  return { sip: sip ?? '', sport: String(sport ?? '') }
}

/** Saves the token, which has no effect yet. @returns the options that make the service a member. */
export async function prepareMembership(
  host: ServiceHost,
  token: Token,
  given: GivenAddress,
): Promise<OptionTexts> {
  await saveToken(host, token)
  const cluster = (await serviceTokenPath(host)) ?? TOKEN_FILE
  return { volatileCache: '', persistSessions: '', ...addressOptions(given), cluster }
}

export async function forgetCluster(host: ServiceHost): Promise<void> {
  const token = await serviceToken(host)
  if (token) await host.remove(`${JOIN_DIRECTORY}/${token.cluster}`)
  await setServiceOptions(host, { cluster: '', ...addressOptions({}) })
  if ((await serviceTokenPath(host)) !== undefined) {
    throw new Error(
      `a drop-in of ${SERVICE} still names the token: remove --cluster or its variable there, and run systemctl daemon-reload`,
    )
  }
  await host.remove(TOKEN_FILE)
}

export function accessByToken(io: Io, { key, members }: Token): ClusterAccess {
  return accessByKey(io, keyOf(key), members)
}

export const SETTING_MS = 10_000

/** @param request Such as `growth on`. */
export function changeSetting(
  { operator }: ProcedureRun,
  cluster: ClusterAccess,
  request: string,
): Promise<void> {
  return changeAllShards(cluster, request, SETTING_MS, operator.note)
}

/**
 * Clients that list several servers spread their keys over them, and most do not fail over. Pure.
 * @returns null if only this machine's applications can connect.
 */
export function describeServerLists(listeners: readonly ListenPoint[]): string | null {
  const addresses = listeners.filter((each) => typeof each !== 'string')
  const open = addresses.find(({ host }) => !isLoopback(host))
  if (!open) return null
  const own = addresses.map(dialAddress).find(({ host }) => isLoopback(host)) ?? open
  return [
    `This server also listens at ${addressText(open)}. An application that lists several servers fails while one of them is dead.`,
    `Point each application at its own machine only, here ${addressText(own)}, once every server in its list has joined. An earlier change logs users out.`,
  ].join('\n')
}
