/** The keys and requests of sessions. Those of Django, Rails and PHP are as `memcached -vv` logs them. */
import type { Dice } from '../random.ts'
import type { Reply, TextClient } from '../text-client.ts'

export type Verb = 'get' | 'add' | 'set' | 'touch' | 'delete'
export type Step = Verb | 'lock' | 'unlock'

export interface Request {
  readonly verb: Verb
  readonly key: string
  readonly value?: string
  readonly lifetimeS?: number
}

export interface Application {
  readonly prefix: string
  readonly idLength: number
  /** The requests of a page that creates a session, and of one that does not change it. */
  readonly create: readonly Step[]
  readonly read: readonly Step[]
}

export const APPLICATIONS = {
  Django: {
    prefix: ':1:django.contrib.sessions.cache',
    idLength: 32,
    create: ['get', 'add', 'get', 'set'],
    read: ['get'],
  },
  Rails: { prefix: '_session_id:2::', idLength: 64, create: ['set'], read: ['get', 'get', 'set'] },
  PHP: {
    prefix: 'memc.sess.key.',
    idLength: 26,
    create: ['lock', 'get', 'set', 'unlock'],
    read: ['lock', 'get', 'touch', 'unlock'],
  },
  // No pattern matches these two.
  custom: { prefix: 'visitor:', idLength: 40, create: ['get', 'set'], read: ['get', 'set'] },
  unprefixed: { prefix: '', idLength: 26, create: ['get', 'set'], read: ['get'] },
} as const satisfies Record<string, Application>

export type ApplicationName = keyof typeof APPLICATIONS

const SESSION_LIFETIME_S = 14 * 86_400
const LOCK_LIFETIME_S = 30

export function drawId(dice: Dice, length: number): string {
  let id = ''
  while (id.length < length) id += dice.integer(0, 2 ** 24 - 1).toString(16)
  return id.slice(0, length)
}

export function sessionRequest(
  { prefix }: Application,
  step: Step,
  id: string,
  value: string,
): Request {
  if (step === 'lock' || step === 'unlock') {
    const verb = step === 'lock' ? 'add' : 'delete'
    return { verb, key: `${prefix}lock.${id}`, value: '1', lifetimeS: LOCK_LIFETIME_S }
  }
  return { verb: step, key: prefix + id, value, lifetimeS: SESSION_LIFETIME_S }
}

/** Pipelines the requests. @throws if the connection closes. */
export function ask(client: TextClient, requests: readonly Request[]): Promise<Reply[]> {
  return new Promise((resolve, reject) => {
    const replies: Reply[] = []
    const onReply = (reply: Reply | null): void => {
      if (!reply) reject(new Error('the server has closed the connection'))
      else if (replies.push(reply) === requests.length) resolve(replies)
    }
    client.send(requests.map((request) => ({ text: textOf(request), onReply })))
  })
}

function textOf({ verb, key, value = '', lifetimeS = 0 }: Request): string {
  if (verb === 'get' || verb === 'delete') return `${verb} ${key}\r\n`
  if (verb === 'touch') return `touch ${key} ${lifetimeS}\r\n`
  return `${verb} ${key} 0 ${lifetimeS} ${value.length}\r\n${value}\r\n`
}
