/** Describes memcached requests for the audit trail, without their values. Pure. */

import { MIB } from '../../protocol/bytes.ts'
import { settingNamed } from '../../protocol/cluster/settings.ts'
import { TUNNEL_COMMAND } from '../../protocol/cluster/tunnel.ts'
import { parseCommand } from '../../protocol/commands/commands.ts'
import { isOpen } from '../../protocol/commands/session-lines.ts'
import { verbAt } from '../../protocol/commands/table.ts'
import type { WatchTarget } from '../../protocol/memcached/follow.ts'
import { PAUSE_WRITES, type Request } from '../../protocol/memcached/requests.ts'

/** @returns the command of a request that changes or copies the cluster; otherwise null. */
export function auditedAction(request: Request): string | null {
  switch (request.kind) {
    case 'write':
      return verbAt(request.command) === 'flush_all' ? flushAction(request.command) : null
    case 'backup':
      return request.isExport ? 'export' : 'backup'
    case 'shutdown':
      return request.kind
    case 'pauseWrites':
      return PAUSE_WRITES
    case 'verbosity':
      return `verbosity ${request.level}`
    case 'stats':
      return statsAction(request.words)
    case 'memoryLimit':
      return `cache_memlimit ${request.limitBytes / MIB}`
    case 'remove':
      return `remove-server ${request.server}${request.isForced ? ' anyway' : ''}`
    case 'transferLeadership':
      return `hand-over ${request.server}`
    case 'setting':
      return `${settingNamed(request.name).request} ${request.word}`
    case 'eviction':
      return ['version', 'changes'].includes(request.words[0] ?? '')
        ? null
        : `eviction ${request.words.join(' ')}`
    case 'recordBackup':
      return request.words.length === 0 ? null : `record-backup ${request.words.join(' ')}`
    case 'moveServer':
      return `move-server ${request.server} ${request.shard}`
    case 'reshard':
      return `shard-count ${request.wanted}`
    default:
      return null
  }
}

export function flushAction(command: Buffer): string {
  const line = command.toString('latin1').trimEnd()
  return line === 'flush_all 0' ? 'flush_all' : line
}

/** Only these subcommands change something. They may be abbreviated. */
function statsAction([word, argument]: readonly string[]): string | null {
  if (!word) return null
  if ('reset'.startsWith(word)) return 'stats reset'
  const isSwitch = 'detail'.startsWith(word) && (argument === 'on' || argument === 'off')
  return isSwitch ? `stats detail ${argument}` : null
}

export function followAction({ key, isPrefix }: WatchTarget): string {
  return `follow ${isPrefix ? 'prefix' : 'key'}=${key}`
}

/**
 * Describes any request, by its command and its first key.
 * @param prefix The user's prefix. A key outside it is named in preference to the first.
 */
export function actionOf(request: Request, prefix = ''): string {
  const audited = auditedAction(request)
  if (audited !== null) return audited
  switch (request.kind) {
    case 'get':
    case 'getLocal':
    case 'gat': {
      const foreignKey =
        request.keys.find((key) => !key.startsWith(prefix)) ??
        ('more' in request ? request.more?.firstWithout(prefix)[0] : undefined)
      return `${request.kind === 'gat' ? 'gat' : 'get'} ${foreignKey ?? request.keys[0]}`
    }
    case 'follow':
      return request.action === 'start' ? followAction(request.target) : 'follow'
    case 'metaGet':
      return `mg ${request.get.meta.key}`
    case 'metaDebug':
      return `me ${request.key}`
    case 'packetGet':
      return `get ${request.packet.key}`
    case 'packetTouch':
      return `touch ${request.packet.key}`
    case 'sets':
      return `set ${parseCommand(request.commands).key}`
    case 'write':
      if (isOpen(request.command)) return 'session'
      return `${verbAt(request.command)} ${parseCommand(request.command).key}`
    case 'stats':
      return ['stats', ...request.words].join(' ')
    case 'tunnel':
      return TUNNEL_COMMAND
    default:
      return request.kind
  }
}
