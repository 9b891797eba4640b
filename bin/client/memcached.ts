/**
 * Runs `raftcached client import --from-memcached` and `raftcached client export --to-memcached`.
 */

import { resolve } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { describeSpan } from '../../src/admin/format.ts'
import { StoreError } from '../../src/client/errors.ts'
import type { Address, Io } from '../../src/io/io.ts'
import { socketAddress, throughSocket } from '../../src/io/unix-address.ts'
import { parseAddresses, parseSocketPath } from '../../src/options/values.ts'
import { parsePrefixList, prefixesOf } from '../../src/protocol/cluster/eviction-settings.ts'
import { textOf } from '../../src/protocol/latin1.ts'
import { printableJson, printableMessage } from '../../src/protocol/printable.ts'
import { withoutIds } from '../../src/protocol/programs/hidden-ids.ts'
import { counted, shellWord } from '../../src/protocol/words.ts'
import { type Copied, Copy, retrying } from '../../src/transfer/memcached/copy.ts'
import type { PassResult } from '../../src/transfer/memcached/pass.ts'
import { ClusterPeer, MemcachedPeer, type Peer } from '../../src/transfer/memcached/peer.ts'
import { modeFlagsOf, recommend } from '../../src/transfer/memcached/recommendation.ts'
import {
  listedPrefixesOf,
  selectByDefault,
  selectPrefixes,
} from '../../src/transfer/memcached/selection.ts'
import { CopyState } from '../../src/transfer/memcached/state.ts'
import { type MemcachedSurvey, survey } from '../../src/transfer/memcached/survey.ts'
import { surveyReport } from '../../src/transfer/memcached/survey-report.ts'
import { beforeSuspension } from '../lib/signals.ts'
import { defaultDirectory, serverName } from '../lib/standalone.ts'
import { type ClientFlags, withClient } from './connection.ts'
import { EXIT, UsageError } from './outcome.ts'

export interface CopyFlags extends ClientFlags {
  readonly fromMemcached?: readonly Address[]
  readonly toMemcached?: readonly Address[]
  readonly prefix?: readonly string[]
  readonly replace?: boolean
  readonly resume?: boolean
  readonly follow?: boolean
  readonly dryRun?: boolean
  readonly state?: string
}

const COPY_FLAGS = ['prefix', 'replace', 'resume', 'follow', 'dryRun', 'state'] as const
/** How often progress is printed. */
const PROGRESS_MS = 2_000

const note = (text: string) =>
  process.stderr.write(`raftcached client: ${printableMessage(text)}\n`)
const print = (text: string) => process.stdout.write(`${printableMessage(text)}\n`)
const printJson = (value: object) => process.stdout.write(`${printableJson(value)}\n`)

export function addCopyFlags(command: Command): Command {
  return command
    .option(
      '--prefix <prefix...>',
      'copy these keys, or all (default: those that the store keeps, and in cache mode those that may be sessions)',
    )
    .option('--replace', 'first remove such keys from the target')
    .option('--follow', 'keep copying changes until Ctrl-C, then make a last pass')
    .option('--resume', 'continue a --follow that has made its last pass')
    .option('--state <path>', 'where a copy records its progress (default: in this directory)')
}

/** An address, several with commas, or the path of a Unix socket. */
export function parseMemcached(text: string, before: readonly Address[] = []): Address[] {
  const added = text.startsWith('/') ? [socketAddress(parseSocketPath(text))] : parseAddresses(text)
  const all = [...before, ...added]
  if (new Set(all.map(({ host, port }) => `${host} ${port}`)).size === all.length) return all
  throw new InvalidArgumentError('name each server once.')
}

/** @returns the file; null if the other side is memcached. */
export function fileOf(path: string | undefined, flags: CopyFlags, option: string): string | null {
  const isCopy = Boolean(flags.fromMemcached ?? flags.toMemcached)
  if (isCopy === (path !== undefined)) throw new UsageError(`give either a file or ${option}`)
  const flag = COPY_FLAGS.find((name) => flags[name] !== undefined)
  if (flag && !isCopy) throw new UsageError(`--${flag.replace('R', '-r')} needs ${option}`)
  if (flags.replace && flags.resume) throw new UsageError('give either --replace or --resume')
  if ((flags.toMemcached?.length ?? 0) > 1) {
    throw new UsageError(
      "only your client knows which server has which key: export to one server, and list only that one in the client's settings",
    )
  }
  return path ?? null
}

/** @returns the exit status. */
export async function runCopy(io: Io, flags: CopyFlags): Promise<number> {
  const addresses = flags.fromMemcached ?? flags.toMemcached ?? []
  const servers = addresses.map((address) => new MemcachedPeer(throughSocket(io, address), address))
  const peers: Peer[] = [...servers]
  // memcached before 1.6.19 hangs while nobody reads its listing.
  beforeSuspension(() => {
    for (const server of servers) server.abortListing()
  })
  try {
    for (const server of servers) await server.check()
    if (flags.dryRun)
      return printSurvey(await retrying(io, servers, () => survey(io, servers)), flags)
    return await withClient(io, flags, (_, cluster) => {
      const store = new ClusterPeer(cluster)
      peers.push(store)
      return copy(io, flags, store, servers)
    })
  } finally {
    for (const peer of peers) peer.close()
  }
}

async function copy(
  io: Io,
  flags: CopyFlags,
  store: Peer,
  servers: readonly Peer[],
): Promise<number> {
  const [sources, target] = flags.fromMemcached ? [servers, store] : [[store], servers[0] as Peer]
  const selection = flags.prefix
    ? selectPrefixes(chosenPrefixes(flags.prefix))
    : selectByDefault(await retrying(io, [store], () => store.stats('settings')))
  if (!flags.prefix && listedPrefixesOf(selection).length === 0) {
    const advice = 'set the prefixes of your sessions with raftcached config keep, or give --prefix'
    throw new StoreError(
      'invalid',
      `the store keeps no keys, so there is nothing to copy: ${advice}`,
    )
  }
  const name = `memcached-${flags.fromMemcached ? 'import' : 'export'}.state`
  const state = await CopyState.open(io.disk, resolve(flags.state ?? name))
  const controller = new AbortController()
  const signals = ['SIGINT', 'SIGTERM'] as const
  // A second signal kills the process, and so does SIGHUP: the copy can then be resumed.
  const stop = (): void => {
    for (const signal of signals) process.off(signal, stop)
    if (flags.follow) note('making a last pass')
    controller.abort()
  }
  for (const signal of signals) process.on(signal, stop)
  let shownMs = io.clock.monotonicMs()
  const show = (text: string, isUrgent = false): void => {
    if (!isUrgent && io.clock.monotonicMs() < shownMs + PROGRESS_MS) return
    shownMs = io.clock.monotonicMs()
    note(text)
  }
  let passCount = 0
  const onPass = (result: PassResult, behindMs: number): void => {
    if (!flags.follow) return
    const {
      listedCount: keys,
      storedCount: stored,
      deletedCount: deleted,
      refusedCount: refused,
    } = result
    passCount++
    if (flags.json)
      return void printJson({ pass: passCount, keys, stored, deleted, refused, behindMs })
    const refusals = refused > 0 ? `, ${refused} REFUSED (${result.refusal?.why})` : ''
    const changes = `the last pass stored ${stored}, deleted ${deleted}${refusals}`
    show(`${describeSpan(behindMs)} behind: ${counted(keys, 'key')}; ${changes}`, passCount <= 2)
  }
  try {
    const copied = await new Copy({
      io,
      sources,
      target,
      selection,
      state,
      follows: flags.follow === true,
      ifOccupied: flags.replace ? 'replace' : flags.resume ? 'resume' : 'refuse',
      signal: controller.signal,
      onNote: note,
      onProgress: (doneCount, totalCount) =>
        show(`copied ${doneCount} of ${counted(totalCount, 'key')}`),
      onPass,
    }).run()
    return printCopied(copied, sources, target, flags)
  } finally {
    for (const signal of signals) process.off(signal, stop)
    await state.close()
  }
}

function chosenPrefixes(texts: readonly string[]): string[] {
  try {
    return prefixesOf(parsePrefixList(texts))
  } catch (error) {
    throw new UsageError(`--prefix: ${(error as Error).message}`)
  }
}

function printCopied(
  copied: Copied,
  sources: readonly Peer[],
  target: Peer,
  { json }: CopyFlags,
): number {
  const { missingCount, mayBeEvicted, sparedCount } = copied
  const { last, targetCount, releasedCount, evictionCount, asOfMs } = copied
  const { listedCount, duplicateCount, refusedCount, refusal } = last
  const from = sources.map(({ name }) => name).join(', ')
  if (duplicateCount > 0)
    note(
      `${counted(duplicateCount, 'key')} on several servers: the item that was accessed last was copied`,
    )
  if (releasedCount > 0)
    note(
      `${counted(releasedCount, 'key')} left alone, because the application has changed them in ${target.name}`,
    )
  if (evictionCount > 0)
    note(
      `${counted(evictionCount, 'item')} evicted in ${from} meanwhile: any session among them is lost, unless the application has written or touched its copy`,
    )
  if (sparedCount > 0)
    note(
      `${counted(sparedCount, 'key')} spared: gone from ${from} during evictions, but touched in ${target.name}`,
    )
  if (refusal) {
    const what = `${target.name} refused ${counted(refusedCount, 'item')}, such as ${textOf(withoutIds(refusal.key))} (${refusal.why})`
    throw new StoreError(
      'noRoom',
      `the copy is incomplete: ${what}; remove the cause, and run the same command to resume`,
      false,
    )
  }
  const gone = `${counted(missingCount, 'copied key')} no longer in ${target.name}`
  if (missingCount > 0)
    note(`${gone}: deleted by the application${mayBeEvicted ? ', or evicted' : ''}`)
  const asOf = new Date(asOfMs).toISOString()
  if (!json)
    print(
      `${counted(listedCount, 'key')} in ${from}, ${targetCount} in ${target.name}, as of ${asOf}`,
    )
  else {
    const counts = {
      duplicates: duplicateCount,
      released: releasedCount,
      evictions: evictionCount,
      spared: sparedCount,
    }
    printJson({ sourceKeys: listedCount, targetKeys: targetCount, ...counts, asOf })
  }
  return EXIT.done
}

function printSurvey(found: MemcachedSurvey, { json }: CopyFlags): number {
  const recommendation = recommend(found)
  const { rows, keptBytes, sessionsWithoutExpiry, warnings } = recommendation
  const flags = [...found.flags, ...modeFlagsOf(recommendation)].map((flag) =>
    shellWord(textOf(flag)),
  )
  // The default depends on the port, which changes during a move.
  const data = ['--data', shellWord(defaultDirectory(serverName(textOf(found.flags[1] ?? ''))))]
  const command = ['raftcached serve', ...flags, ...data].join(' ')
  if (json) {
    const { items, bytes, limitBytes, evictionCount: evictions } = found
    const prefixes = rows.map(({ known, ...row }) => {
      return {
        items: row.items,
        bytes: row.bytes,
        itemsWithoutExpiry: row.itemsWithoutExpiry,
        mayBeSessions: row.mayBeSessions,
        fate: row.fate,
        prefix: textOf(row.prefix),
        form: row.form ? textOf(row.form) : null,
        software: known?.software ?? null,
        use: known?.use ?? null,
      }
    })
    printJson({
      items,
      bytes,
      prefixes,
      command,
      keptBytes,
      limitBytes,
      sessionsWithoutExpiry,
      evictions,
    })
  } else {
    for (const line of surveyReport(found, recommendation)) print(line)
    print(`This command fits: ${command}`)
  }
  for (const warning of warnings) note(warning)
  return EXIT.done
}
