/** Decides what becomes of a request by the rights of its user. Pure. */

import { type Right, type User, whyNotAllowed, whyNotOwn } from '../../auth/permissions.ts'
import { NO_OPTIONS, parseCommand } from '../../protocol/commands/commands.ts'
import { isOpen, withOwner } from '../../protocol/commands/session-lines.ts'
import { specAt } from '../../protocol/commands/table.ts'
import { refusal } from '../../protocol/memcached/binary-replies.ts'
import { errorLine } from '../../protocol/memcached/replies.ts'
import { answer, type Request } from '../../protocol/memcached/requests.ts'
import { isAboutOthers } from './stats-reply.ts'

/** @returns why the user may not ask this; null if it may. */
export function whyDenied(user: User, request: Request): string | null {
  if (user.right === 'admin') return null
  const whyNot = (right: Right, keys: readonly string[] = []) => {
    const strange = keys.find((key) => !key.startsWith(user.prefix))
    return whyNotAllowed(user, right) ?? (strange === undefined ? null : whyNotOwn(user, strange))
  }
  switch (request.kind) {
    case 'cluster':
      return null
    case 'get':
    case 'getLocal':
      return whyNot('read', request.keys) ?? whyNot('read', request.more?.firstWithout(user.prefix))
    case 'gat':
      return whyNot('write', request.keys)
    case 'metaGet':
      // All have the option `win`.
      return whyNot(request.get.options.size > 1 ? 'write' : 'read', [request.get.meta.key])
    case 'metaDebug':
      return whyNot('read', [request.key])
    case 'packetGet':
      return whyNot('read', [request.packet.key])
    case 'packetTouch':
      return whyNot('write', [request.packet.key])
    case 'sets':
      // Of a user with a prefix they are taken one by one.
      return whyNot('write', user.prefix === '' ? [] : [parseCommand(request.commands).key])
    case 'write': {
      if (isOpen(request.command)) return whyNot('write')
      const { key } = parseCommand(request.command)
      return whyNot(specAt(request.command)?.permission ?? 'admin', [key])
    }
    case 'stats':
      return whyNot(isAboutOthers(request.words) ? 'admin' : 'read')
    default:
      return whyNot('admin')
  }
}

/**
 * Takes out of a request that is allowed what would reach beyond the user's rights.
 * @param owner The number that stands for the user in the log.
 */
export function confined(user: User, owner: number, request: Request): Request {
  // Who can't store a value must not be the one that is told to fetch it anew.
  if (request.kind === 'metaGet' && user.right === 'read') {
    return { ...request, get: { ...request.get, options: NO_OPTIONS } }
  }
  if (request.kind === 'stats') return { ...request, prefix: user.prefix }
  if (request.kind !== 'write') return request
  // With the numbers of another user's session, that one's writes would count as done already.
  if (request.once && user.prefix !== '')
    return { ...request, once: withOwner(request.once, owner) }
  // Every session has its owner, who may get a prefix while it lasts.
  const { command } = request
  return isOpen(command) ? { ...request, command: withOwner(command, owner) } : request
}

/** The answer to a request that is not allowed, in the form that its client waits for. */
export function denial(request: Request, why: string): Request {
  const error = { code: 'denied', message: `access denied: ${why}` } as const
  const line = errorLine(error)
  const packet =
    request.kind === 'sets' ? request.packets?.[0] : 'packet' in request && request.packet
  if (packet) return refusal(packet, error)
  if ('noreply' in request) return answer(request.noreply ? '' : line)
  return answer(ENDS_WITH_A_LINE.includes(request.kind) ? line : `${line}\r\nend`)
}

/** The others are about the cluster, and their replies have a last line `end`. */
const ENDS_WITH_A_LINE: readonly Request['kind'][] = [
  'get',
  'getLocal',
  'gat',
  'metaGet',
  'metaDebug',
  'sets',
  'stats',
  'backup',
]
