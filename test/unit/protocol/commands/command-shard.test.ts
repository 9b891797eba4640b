/** Routing of commands to shards. */
import { expect, test } from 'vitest'
import {
  type CommandRoute,
  routeOfCommand,
} from '../../../../src/protocol/commands/command-shard.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'

test.each<[command: string, goal: CommandRoute]>([
  ['set k 0 0 1\r\nx\r\n', { hash: hashOf('k') }],
  ['delete k\r\n', { hash: hashOf('k') }],
  ['once 1766392000123005 1 0\r\nincr k 1\r\n', { shard: 5 }],
  ['set YSBi 0 0 1 base64\r\nx\r\n', { hash: hashOf('a b') }],
  ['set YSBi 0 0 1\r\nx\r\n', { hash: hashOf('YSBi') }],
  ['flush_all 0\r\n', { shard: null }],
  ['once 1766392000123005 1 0\r\nflush_all 0\r\n', { shard: null }],
  ['open client 7 16\r\n', { shard: 7 }],
])('%j: %j', (command, goal) => {
  expect(routeOfCommand(Buffer.from(command))).toEqual(goal)
})
