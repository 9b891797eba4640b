/** The commands that the clients of three frameworks send for a page, and what each should cost. */
import { longWord, requestPacket, word } from '../../support/protocol/packets.ts'
import { set } from '../harness/clusters/with-proxy.ts'

export type Kind = 'hit' | 'read' | 'fill' | 'read of a fill' | 'durable'
export type PageCommand = readonly [name: string, kind: Kind, request: string, reply: RegExp]

/** A follower does not ask the leader for a value of this size. */
const LARGE = 'x'.repeat(20_000)
const OPCODE = { get: 0x00, set: 0x01, add: 0x02, delete: 0x04, touch: 0x1c, gat: 0x1d }
const SUCCESS = /^\x81.{5}\0\0/s
const FAILURE = /^\x81.{5}\0[^\0]/s

/** The items that every page expects. */
export const PAGE_ITEMS = [set('session:a', 'v'), set('session:large', LARGE), set('hot', '1')]

/** Each takes a number that no earlier page had, for new keys and lifetimes. */
export const PAGES: Readonly<Record<string, (page: number) => readonly PageCommand[]>> = {
  'Django (text)': (page) => [
    ['get', 'hit', 'get session:a\r\n', /^VALUE/],
    ['get of several keys', 'read', `get hot view${page}\r\n`, /^VALUE/],
    ['fill', 'fill', set(`view${page}`, 'v'), /^STORED/],
    ['get of another key', 'hit', 'get hot\r\n', /^VALUE/],
    ['get after its fill', 'read of a fill', `get view${page}\r\n`, /^VALUE/],
    ['incr', 'durable', 'incr hot 1\r\n', /^\d/],
    ['add of a session', 'durable', `add session:${page} 0 0 1\r\nv\r\n`, /^STORED/],
    ['delete after its add', 'durable', `delete session:${page}\r\n`, /^DELETED/],
    ['delete of an absent key', 'read', `delete session:${page}\r\n`, /^NOT_FOUND/],
    ['set', 'durable', set('session:a', 'v'), /^STORED/],
    ['get after its set', 'hit', 'get session:a\r\n', /^VALUE/],
    ['touch', 'durable', `touch session:a ${1_000 + page}\r\n`, /^TOUCHED/],
    ['gat', 'durable', `gat ${2_000 + page} session:a\r\n`, /^VALUE/],
    ['large gat', 'durable', `gat ${2_000 + page} session:large\r\n`, /^VALUE/],
    ['gat of an absent key', 'read', 'gat 90 absent\r\n', /^END/],
    ['get and set in a pipeline', 'durable', `get hot\r\n${set('hot', '1')}`, /STORED/],
  ],
  'Rails (meta)': (page) => [
    ['get', 'hit', 'mg session:a v f\r\n', /^VA/],
    ['miss', 'read', `mg view${page} v f\r\n`, /^EN/],
    ['fill', 'fill', `ms view${page} 1 c F0 T90 MS\r\nv\r\n`, /^HD/],
    ['delete after its fill', 'durable', `md view${page}\r\n`, /^HD/],
    ['set', 'durable', `ms session:${page} 1 c F0 T90 MS\r\nv\r\n`, /^HD/],
    ['delete after its set', 'durable', `md session:${page}\r\n`, /^HD/],
    ['touch', 'durable', `mg session:a T${3_000 + page}\r\n`, /^HD/],
    ['large gat', 'durable', `mg session:large v f T${3_000 + page}\r\n`, /^VA/],
  ],
  'Rails (binary)': (page) => [
    ['get', 'hit', packet('get', 'session:a'), SUCCESS],
    ['miss', 'read', packet('get', `view${page}`), FAILURE],
    ['fill', 'fill', storePacket('set', `view${page}`), SUCCESS],
    ['get after its fill', 'read of a fill', packet('get', `view${page}`), SUCCESS],
    ['set', 'durable', storePacket('set', 'session:a'), SUCCESS],
    ['large gat', 'durable', packet('gat', 'session:large', word(4_000 + page)), SUCCESS],
  ],
  'PHP (binary)': (page) => [
    ['lock', 'fill', storePacket('add', 'lock'), SUCCESS],
    ['get', 'hit', packet('get', 'session:a'), SUCCESS],
    ['touch', 'durable', packet('touch', 'session:a', word(5_000 + page)), SUCCESS],
    ['unlock', 'durable', packet('delete', 'lock'), SUCCESS],
    ['next lock', 'fill', storePacket('add', 'lock'), SUCCESS],
    ['set', 'durable', storePacket('set', 'session:a'), SUCCESS],
    ['lock that is held', 'read', storePacket('add', 'lock'), FAILURE],
    ['next unlock', 'durable', packet('delete', 'lock'), SUCCESS],
  ],
}

function packet(verb: keyof typeof OPCODE, key: string, extras = ''): string {
  return requestPacket(OPCODE[verb], { key, extras })
}

function storePacket(verb: 'set' | 'add', key: string): string {
  return requestPacket(OPCODE[verb], { key, extras: longWord(0), value: 'v' })
}
