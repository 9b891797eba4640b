/** The tables of the write policy. Each row names the facts that differ from an ordinary write's. */
import { expect, test } from 'vitest'
import {
  type Delivery,
  type DeliveryFacts,
  deliveryOf,
  type WriteFacts,
  type WriteWay,
  wayOf,
} from '../../../../src/server/write/write-policy.ts'

const AT_LEADER: WriteFacts = {
  isBatch: false,
  hasVolatileCache: false,
  isVolatile: false,
  followsWrites: false,
  mayPropose: true,
  changesNothing: false,
  namesUnlogged: false,
  followsUnconfirmed: false,
}
const VOLATILE = { hasVolatileCache: true, isVolatile: true }

test.each<[Partial<WriteFacts>, WriteWay]>([
  [{}, 'log'],
  [{ mayPropose: false }, 'log'],
  [{ hasVolatileCache: true, followsWrites: true }, 'log'],
  [{ followsUnconfirmed: true }, 'log'],
  [{ isBatch: true }, 'batch'],
  [{ isBatch: true, followsWrites: true }, 'batch'],
  [{ isBatch: true, mayPropose: false }, 'split'],
  [{ isBatch: true, hasVolatileCache: true }, 'split'],
  [{ isBatch: true, followsUnconfirmed: true }, 'split'],
  [VOLATILE, 'volatile'],
  [{ ...VOLATILE, mayPropose: false }, 'volatile'],
  [{ ...VOLATILE, followsWrites: true }, 'deferred'],
  [{ changesNothing: true }, 'unchanged'],
  [{ changesNothing: true, mayPropose: false }, 'unchanged'],
  [{ changesNothing: true, namesUnlogged: true }, 'unchanged'],
  [{ namesUnlogged: true }, 'outOfOrder'],
  [{ namesUnlogged: true, followsUnconfirmed: true }, 'log'],
])('the way of a write with %j is %s', (facts, way) => {
  expect(wayOf({ ...AT_LEADER, ...facts })).toBe(way)
})

const AT_FOLLOWER: DeliveryFacts = {
  mustFollow: false,
  leader: 'other',
  lacksDisk: false,
  isOutboxFull: false,
}
const OBSTACLES = { lacksDisk: true, isOutboxFull: true }

test.each<[Partial<DeliveryFacts>, Delivery]>([
  [{}, 'forward'],
  [{ isOutboxFull: true }, 'awaitOutbox'],
  [OBSTACLES, 'refuseNoDisk'],
  [{ ...OBSTACLES, leader: null }, 'awaitLeader'],
  [{ ...OBSTACLES, leader: 'self' }, 'propose'],
  [{ ...OBSTACLES, mustFollow: true }, 'awaitEarlier'],
  [{ leader: 'self', mustFollow: true }, 'awaitEarlier'],
])('the delivery of a write with %j is %s', (facts, delivery) => {
  expect(deliveryOf({ ...AT_FOLLOWER, ...facts })).toBe(delivery)
})
