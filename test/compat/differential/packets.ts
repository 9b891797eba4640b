/** Random binary protocol packets, valid and malformed. No reply depends on elapsed time. */
import {
  EARLIER_UNIQUE,
  KEY_BYTES_MAX,
  NEWEST_UNIQUE,
  PREFIX,
  PREFIX_BYTES,
  VALUE_BYTES_MAX,
} from '../../stress/fuzz/request.ts'
import {
  BINARY_ONLY_KEY_END,
  CHOSEN_UNIQUES,
  DELTAS,
  type Features,
  FLAGS,
  key,
  value,
} from '../../stress/fuzz/words.ts'
import { longWord, word } from '../../support/protocol/packets.ts'
import type { Dice } from '../../support/random.ts'
import { hasLongKey, OPCODES, type OpcodeName, type Packet, packet } from './packet.ts'

/** Relative seconds up to 30 days, then absolute times: in the past, in 2038 and in 2106. */
const EXPTIMES = [0, 0, 0, 0, 1_000, 100_000, 2_592_000]
const ODD_EXPTIMES = [2_592_001, 1_000_000_000, 0x7fffffff, 0x80000000, 0xfffffffe, 0xffffffff]
/** With this exptime, an increment does not create the item. */
const NO_ITEM = 0xffffffff
const STAT_NAMES = [
  '',
  '',
  'settings',
  'reset',
  'detail on',
  'detail off',
  'detail dump',
  'detail',
  'detail bogus',
  'conns',
  'cachedump 1 1',
  'bogus',
  'sizes',
  'items',
  'slabs',
]
const LAST_VALUE_BYTES_MAX = 1_000
const NUMBER_MAX = 0xffffffff

type Generate = (dice: Dice, taste: Features) => Packet

const exptime = (dice: Dice) => dice.pick(dice.chance(0.15) ? ODD_EXPTIMES : EXPTIMES)

function anyKey(dice: Dice): string {
  return dice.chance(0.04) ? PREFIX + BINARY_ONLY_KEY_END : key(dice)
}

/** Usually 0, for none. */
function unique(dice: Dice): string {
  if (dice.chance(0.7)) return '0'
  if (dice.chance(0.6)) return NEWEST_UNIQUE
  return dice.chance(0.5) ? EARLIER_UNIQUE : dice.pick(CHOSEN_UNIQUES)
}

/** The old value's fate after an oversized write is unspecified, so the key is deleted. */
function withValue(name: OpcodeName, dice: Dice, taste: Features, extras = ''): Packet {
  const data = value(dice, taste)
  return packet(name, {
    extras,
    key: anyKey(dice),
    value: data,
    unique: unique(dice),
    isCleanedUp: data.length > VALUE_BYTES_MAX,
  })
}

const store: Generate = (dice, taste) => {
  const name = dice.pick<OpcodeName>(['set', 'set', 'add', 'replace', 'setq', 'addq', 'replaceq'])
  return withValue(name, dice, taste, word(dice.pick(FLAGS)) + word(exptime(dice)))
}

const append: Generate = (dice, taste) =>
  withValue(dice.pick<OpcodeName>(['append', 'prepend', 'appendq', 'prependq']), dice, taste)

const get: Generate = (dice) =>
  packet(dice.pick<OpcodeName>(['get', 'getk', 'getq', 'getkq']), {
    key: anyKey(dice),
    unique: unique(dice),
  })

const touch: Generate = (dice) =>
  packet(dice.pick<OpcodeName>(['touch', 'touch', 'gat', 'gatk', 'gatq', 'gatkq']), {
    extras: word(exptime(dice)),
    key: anyKey(dice),
    unique: unique(dice),
  })

const remove: Generate = (dice) =>
  packet(dice.pick<OpcodeName>(['delete', 'deleteq']), { key: anyKey(dice), unique: unique(dice) })

const arithmetic: Generate = (dice) => {
  const name = dice.pick<OpcodeName>(['increment', 'decrement', 'incrementq', 'decrementq'])
  const ends = dice.chance(0.3) ? NO_ITEM : exptime(dice)
  const extras = longWord(dice.pick(DELTAS)) + longWord(dice.pick(DELTAS)) + word(ends)
  return packet(name, { extras, key: anyKey(dice), unique: unique(dice) })
}

const flush: Generate = (dice) => {
  const extras = dice.pick(['', '', word(0), word(2_592_000), word(0xffffffff), word(2_592_001)])
  return packet(dice.pick<OpcodeName>(['flush', 'flushq']), { extras })
}

const other: Generate = (dice) => {
  const name = dice.pick<OpcodeName>(['noop', 'noop', 'version', 'stat', 'stat'])
  return packet(name, { key: name === 'stat' ? dice.pick(STAT_NAMES) : '' })
}

const unknown: Generate = (dice) => {
  const known: readonly number[] = Object.values(OPCODES)
  const opcodes = Array.from({ length: 256 }, (_, opcode) => opcode)
  const sasl = dice.pick([OPCODES.saslList, OPCODES.saslAuth, OPCODES.saslStep])
  const opcode = dice.pick([sasl, 0x1b, dice.pick(opcodes.filter((one) => !known.includes(one)))])
  const isSpoken = opcode === OPCODES.saslAuth || opcode === OPCODES.saslStep
  const data = opcode === OPCODES.saslList ? '' : dice.pick(['', 'abc', '\0user\0pass'])
  const name = isSpoken || dice.chance(0.1) ? 'PLAIN' : ''
  return packet('noop', { opcode, key: name, value: data })
}

const quit: Generate = (dice) =>
  packet(dice.pick<OpcodeName>(['quit', 'quitq']), { framing: 'closes' })

/** Lengths that are wrong for the command, or impossible. */
const otherLengths: Generate = (dice, taste) => {
  const good = dice.pick<Generate>([store, append, get, touch, remove, arithmetic, other])(
    dice,
    taste,
  )
  const closing: Packet = { ...good, isCleanedUp: false, framing: 'closes' }
  const length = good.extras.length + PREFIX_BYTES + good.value.length
  return dice.pick<() => Packet>([
    () => ({ ...closing, key: good.key === '' ? 'k' : '' }),
    () => ({ ...closing, extras: good.extras === '' ? word(0) : '' }),
    () => ({ ...closing, extras: good.extras + dice.pick(['\0', word(0), longWord('0')]) }),
    () => ({ ...closing, value: `${good.value}more` }),
    () => ({ ...closing, key: PREFIX + 'k'.repeat(KEY_BYTES_MAX - PREFIX_BYTES + 1) }),
    () => ({ ...closing, lies: { bodyBytes: dice.integer(0, 5) } }),
    () => ({ ...closing, lies: { bodyBytes: dice.pick([0x7fffffff, 0xffffffff]) } }),
    () => ({ ...closing, lies: { bodyBytes: length + 100_000 } }),
    () => ({ ...closing, lies: { magic: dice.pick([0, 0x81, 0x67, 0xff]) } }),
  ])()
}

/** Keeps the value short: a reply is lost if memcached closes while input is still arriving. */
function asLast(request: Packet): Packet {
  const value = request.value.slice(0, LAST_VALUE_BYTES_MAX)
  return { ...request, value, isCleanedUp: false, framing: 'closes' }
}

function goodPacket(dice: Dice, taste: Features): Packet {
  const generate = dice.weighted<Generate>([
    [30, store],
    [8, append],
    [20, get],
    [12, touch],
    [8, remove],
    [taste.arithmetic ? 25 : 0, arithmetic],
    [taste.flush ? 8 : 0, flush],
    [5, other],
  ])
  return generate(dice, taste)
}

export function randomPacket(dice: Dice, taste: Features): Packet {
  const isMalformed = dice.chance(taste.malformedPercent / 200)
  const generate = isMalformed
    ? dice.pick([unknown, unknown, quit, otherLengths, otherLengths])
    : goodPacket
  const made = generate(dice, taste)
  const numbered: Packet = {
    ...made,
    opaque: dice.integer(0, NUMBER_MAX >>> 1),
    unused: dice.chance(0.05) ? dice.integer(0, 0xffff) : 0,
  }
  const isLast = numbered.framing === 'closes' || hasLongKey(numbered)
  return isLast ? asLast(numbered) : numbered
}
