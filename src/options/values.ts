/** Parses the values of flags and variables. Pure. */

import { InvalidArgumentError } from 'commander'
import type { Address } from '../io/io.ts'
import { isWildcardAddress, splitAddress } from '../io/io.ts'
import { socketAddress } from '../io/unix-address.ts'
import { ZONE_LENGTH_MAX } from '../protocol/cluster/balancer.ts'
import { SHARDS_MAX } from '../protocol/cluster/shard-state.ts'
import { MEMBERS_MAX } from '../protocol/cluster/status.ts'
import { ITEM_SIZE_BOUNDS } from '../protocol/commands/commands.ts'
import { CLIENT_MEMORY_BYTES_MIN, STANDALONE } from './defaults.ts'

/** A name or an IP address. */
const HOST = /^[\w.:%-]{1,253}$/

export function parsePort(text: string): number {
  const port = Number(text)
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new InvalidArgumentError('a port is a number from 1 to 65535.')
  }
  return port
}

/** Parses the HTTP port; 0 disables HTTP. */
export function parseHttpPort(text: string): number {
  return text.trim() === '0' ? 0 : parsePort(text)
}

export function parseNames(text: string): string[] {
  return text.toLowerCase().split(',').filter(Boolean)
}

/** Parses a name or an IP address. Brackets around an IPv6 address are optional. */
export function parseHost(text: string): string {
  return text.replace(/^\[(.+)\]$/, '$1')
}

/** Parses `host:port`, where an IPv6 address is in brackets. */
export function parseAddress(text: string): Address {
  const address = splitAddress(text)
  if (!address)
    throw new InvalidArgumentError('an address is like 10.0.0.8:5001 or [fd00::8]:5001.')
  return { host: address.host, port: parsePort(address.port) }
}

/** Like `parseAddress`, but `:PORT` means all interfaces, as exporters for Prometheus write it. */
export function parseListenAddress(text: string): Address {
  return parseAddress(text.trim().replace(/^(?=:\d+$)/, '[::]'))
}

export function parseAddresses(text: string): Address[] {
  return text.split(',').map(parseAddress)
}

/** Parses a list of addresses, ignoring whitespace. */
export function parseView(text: string): Address[] {
  return itemsOf(text).map(parseAddress)
}

function itemsOf(list: string): string[] {
  return list
    .split(',')
    .map((item) => item.trim())
    .filter(Boolean)
}

/** Without a port, a peer has the same port as this server. */
export interface PeerName {
  readonly host: string
  readonly port?: number
}

/** The fewest servers that tolerate a failure. */
const PEERS_MIN = 3

/** Parses names or addresses with optional ports, which commas or blanks separate. */
export function parsePeers(text: string): PeerName[] {
  const words = text
    .toLowerCase()
    .split(/[,\s]+/)
    .filter(Boolean)
  const repeated = words.find((word, at) => words.indexOf(word) < at)
  if (repeated) throw new InvalidArgumentError(`${repeated} is listed twice.`)
  if (words.length < PEERS_MIN || words.length > MEMBERS_MAX) {
    throw new InvalidArgumentError(
      `list ${PEERS_MIN} to ${MEMBERS_MAX} servers, including this server, as in web1,web2,web3.`,
    )
  }
  return words.map((word) => {
    const name = hasPort(word) ? parseAddress(word) : { host: parseHost(word) }
    if (HOST.test(name.host) && !isWildcardAddress(name.host)) return name
    throw new InvalidArgumentError(`${word} is not the name or the address of a server.`)
  })
}

/** The colons of a bare IPv6 address do not count. */
export function hasPort(text: string): boolean {
  return /^(\[.*\]|[^:]*):[^:]*$/.test(text)
}

export function parseCount(text: string): number {
  const count = Number(text)
  if (!Number.isInteger(count) || count < 1) {
    throw new InvalidArgumentError('expected an integer of at least 1.')
  }
  return count
}

/** Parses a new cluster's server count. One server would wait for another, and reject writes. */
export function parseServers(text: string): number {
  const count = parseCount(text)
  if (count < 2) throw new InvalidArgumentError('a new cluster needs two.')
  return count
}

export function parseShards(text: string): number {
  const count = parseCount(text)
  if (count < 1 || count > SHARDS_MAX) {
    throw new InvalidArgumentError(`a cluster has 1 to ${SHARDS_MAX} shards.`)
  }
  return count
}

/** Parses a size in bytes, KiB, MiB, GiB or TiB, such as `300`, `512m` or `2g`. */
export function parseBytes(text: string): number {
  const match = /^(\d+(?:\.\d+)?)([kmgt]?)(?:i?b)?$/i.exec(text.trim())
  const unit = 1024 ** ' kmgt'.indexOf(match?.[2]?.toLowerCase() || ' ')
  const bytes = Math.floor(Number(match?.[1]) * unit)
  if (!match || !Number.isSafeInteger(bytes)) {
    throw new InvalidArgumentError('a size is like 512m or 2g.')
  }
  return bytes
}

/** A smaller size without a unit is probably not meant as bytes. */
const BARE_BYTES_MIN = 64 * 1024

/** Parses an amount of memory or disk space. memcached's `-m 64` means MiB, so `64` is refused. */
export function parseCapacity(text: string): number {
  const bytes = parseBytes(text)
  const bare = Number(text)
  if (bare > 0 && bare < BARE_BYTES_MIN) {
    throw new InvalidArgumentError(
      `a size without a unit is in bytes; did you mean ${bare}m or ${bare}g?`,
    )
  }
  return bytes
}

export function parseClientMemory(text: string): number {
  const bytes = parseCapacity(text)
  if (bytes < CLIENT_MEMORY_BYTES_MIN) throw new InvalidArgumentError('at least 1m.')
  return bytes
}

export function parseItemSize(text: string): number {
  const bytes = parseBytes(text)
  const { min, max } = ITEM_SIZE_BOUNDS
  if (bytes < min || bytes > max) {
    throw new InvalidArgumentError(`at least ${min} and at most ${max} bytes, such as 512k or 4m.`)
  }
  return bytes
}

/** Parses a number of seconds; 0 means never. */
export function parseSeconds(text: string): number {
  const seconds = Number(text)
  if (text.trim() === '' || !Number.isSafeInteger(seconds) || seconds < 0) {
    throw new InvalidArgumentError('expected a whole number of seconds, 0 or more.')
  }
  return seconds
}

/** Parses a Unix socket path. Control characters would break its line in `stats`. */
export function parseSocketPath(text: string): string {
  const hasControls = [...text].some((character) => character < ' ' || character === '\x7f')
  if (text === '' || hasControls) {
    throw new InvalidArgumentError('a path is like /run/raftcached/store.sock.')
  }
  return text
}

export function parseMode(text: string): number {
  if (!/^0?[0-7]{3}$/.test(text)) {
    throw new InvalidArgumentError('a mode is three octal digits, like 770.')
  }
  return Number.parseInt(text, 8)
}

/** Parses `--evict-after`. With a shorter time, every restart would evict the server. */
export function parseEvictAfter(text: string): number {
  const ms = parseCount(text)
  if (ms < 5_000) throw new InvalidArgumentError('milliseconds, 5000 at least.')
  return ms
}

export function parseZone(text: string): string {
  if (text.length <= ZONE_LENGTH_MAX) return text
  throw new InvalidArgumentError(`a name of up to ${ZONE_LENGTH_MAX} characters.`)
}

/** Parses a segment size. With smaller segments the log would constantly create files. */
export function parseSegmentBytes(text: string): number {
  const bytes = parseCount(text)
  if (bytes < 64 * 1024) throw new InvalidArgumentError('bytes, 65536 at least.')
  return bytes
}

export function parseVoters(text: string): number {
  const count = parseCount(text)
  if (count < 3 || count % 2 === 0)
    throw new InvalidArgumentError('expected an odd number of at least 3.')
  return count
}

/** An empty path, as from an unset variable, would mean the working directory. */
export function parseDirectory(text: string): string {
  if (text === '') throw new InvalidArgumentError('it must not be empty.')
  return text
}

/** A path names the Unix socket of `raftcached serve -s`. */
export function parseServer(text: string): Address {
  return text.includes('/') ? socketAddress(text.replace(/^unix:/, '')) : parseServerAddress(text)
}

export function parseServerAddresses(text: string): Address[] {
  return itemsOf(text).map(parseServerAddress)
}

/** A host alone has memcached's port. A number alone is a port without its host. */
function parseServerAddress(text: string): Address {
  if (hasPort(text)) return parseAddress(text)
  const host = parseHost(text.trim())
  if (HOST.test(host) && !/^\d+$/.test(host)) return { host, port: STANDALONE.port }
  throw new InvalidArgumentError('a server is like web1, 127.0.0.1:7001 or [fd00::8]:7001.')
}
