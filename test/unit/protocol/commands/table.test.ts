import { expect, test } from 'vitest'
import { routeOfCommand } from '../../../../src/protocol/commands/command-shard.ts'
import { isCanonical } from '../../../../src/protocol/commands/commands.ts'
import {
  COMMANDS,
  hasVerb,
  INTERNAL_VERBS,
  type LogVerb,
  verbAt,
} from '../../../../src/protocol/commands/table.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'

const VERBS = [...COMMANDS.keys(), ...INTERNAL_VERBS] as LogVerb[]

test('no two kinds of lines have the same verb', () => {
  expect(new Set(VERBS).size).toBe(VERBS.length)
})

test.each(VERBS)('%s is found at any offset, and matches no other verb', (verb) => {
  for (const rest of [' k\r\n', '\r\n']) {
    const bytes = Buffer.from(`set ${verb}${rest}`)
    expect(verbAt(bytes, 4)).toBe(verb)
    expect(VERBS.filter((other) => hasVerb(bytes, other, 4))).toEqual([verb])
  }
})

test.each(VERBS)('a word that only begins like %s is not mistaken for it', (verb) => {
  for (const line of [`${verb}x k\r\n`, `${verb.slice(0, -1)} k\r\n`, `${verb[0]}z k\r\n`, verb]) {
    expect(verbAt(Buffer.from(line))).toBe('')
  }
})

test.each([...COMMANDS])('%s is routed by its key, or else to all shards', (verb, { operands }) => {
  const line = [verb, ...operands.map((operand) => (operand === 'key' ? 'k' : '1'))].join(' ')
  const command = `${line}\r\n${operands.includes('bytes') ? 'x\r\n' : ''}`
  expect(isCanonical(Buffer.from(command))).toBe(true)
  const goals = [command, `once 703 1 0\r\n${command}`].map((text) =>
    routeOfCommand(Buffer.from(text)),
  )
  // Only flush_all has the code that takes a command to all shards.
  if (verb === 'flush_all') expect(goals).toEqual([{ shard: null }, { shard: null }])
  else expect(goals).toEqual([{ hash: hashOf('k') }, { shard: 3 }])
})
