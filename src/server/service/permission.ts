/** Authorizes requests according to the user's role and key prefix. Pure. */

import { type User, type UserRole, whyNotAllowed, whyNotOwn } from '../../auth/permissions.ts'
import { NO_OPTIONS, parseCommand } from '../../protocol/commands/commands.ts'
import { isOpen, withOwner } from '../../protocol/commands/session-lines.ts'
import { specAt } from '../../protocol/commands/table.ts'
import { refusal } from '../../protocol/memcached/binary-replies.ts'
import { errorLine } from '../../protocol/memcached/replies.ts'
import { answer, type Request } from '../../protocol/memcached/requests.ts'
import { isAboutOthers } from './stats-reply.ts'

/** @returns why the request is denied; null if it is allowed. */
export function whyDenied(user: User, request: Request): string | null {
  if (user.right === 'admin') return null
  const whyNot = (right: UserRole, keys: readonly string[] = []) => {
    const foreignKey = keys.find((key) => !key.startsWith(user.prefix))
    return (
      whyNotAllowed(user, right) ?? (foreignKey === undefined ? null : whyNotOwn(user, foreignKey))
    )
  }
  switch (request.kind) {
    case 'cluster':
    case 'follow': // checked for as long as it lasts, see connection-watches.ts
    case 'discovery':
    case 'acceptProvisional':
    case 'confirmReads':
    case 'term':
    case 'tunnel': // the other member checks the login again
      return null
    case 'get':
    case 'getLocal':
      return whyNot('read', request.keys) ?? whyNot('read', request.more?.firstWithout(user.prefix))
    case 'gat':
      return whyNot('write', request.keys)
    case 'metaGet':
      // Every meta get has the `win` option; any further option may change the item.
      return whyNot(request.get.options.size > 1 ? 'write' : 'read', [request.get.meta.key])
    case 'metaDebug':
      return whyNot('read', [request.key])
    case 'packetGet':
      return whyNot('read', [request.packet.key])
    case 'packetTouch':
      return whyNot('write', [request.packet.key])
    case 'sets':
      // Sets are not batched for a user with a prefix, so there is only one key.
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
 * Restricts an allowed request to the user's permissions.
 * @param owner The number that identifies the user in the log.
 */
export function confined(user: User, owner: number, request: Request): Request {
  // A read-only user cannot store a value, so it must not win the right to refresh it.
  if (request.kind === 'metaGet' && user.right === 'read') {
    return { ...request, get: { ...request.get, options: NO_OPTIONS } }
  }
  if (request.kind === 'stats')
    return { ...request, prefix: user.prefix, hidesDirectory: user.right !== 'admin' }
  if (request.kind !== 'write') return request
  // Using another user's sequence numbers would make that user's writes look like duplicates.
  if (request.once && user.prefix !== '')
    return { ...request, once: withOwner(request.once, owner) }
  return withSessionOwner(request, owner)
}

/**
 * Adds the owner to a request that opens a session. A user without a prefix is recorded too,
 * because the user may be given a prefix while the session is open.
 */
export function withSessionOwner(request: Request, owner: number): Request {
  if (request.kind !== 'write') return request
  const { command } = request
  return isOpen(command) ? { ...request, command: withOwner(command, owner) } : request
}

/** The reply to a denied request, in the format that the client expects. */
export function denial(request: Request, why: string): Request {
  const error = { code: 'denied', message: `access denied: ${why}` } as const
  const line = errorLine(error)
  const packet =
    request.kind === 'sets' ? request.packets?.[0] : 'packet' in request && request.packet
  if (packet) return refusal(packet, error)
  if ('noreply' in request) return answer(request.noreply ? '' : line)
  return answer(ONE_LINE_REPLIES.includes(request.kind) ? line : `${line}\r\nend`)
}

/** Requests with a one-line error reply. Replies to cluster commands end with an `end` line. */
const ONE_LINE_REPLIES: readonly Request['kind'][] = [
  'get',
  'getLocal',
  'gat',
  'metaGet',
  'metaDebug',
  'sets',
  'stats',
  'backup',
  'pauseWrites',
  'acceptProvisional',
  'confirmReads',
  'term',
  'tunnel',
]
