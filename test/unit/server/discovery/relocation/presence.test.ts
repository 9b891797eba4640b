/** How a server reacts to peer reports about its ID. */
import { expect, test } from 'vitest'
import { Presence } from '../../../../../src/server/discovery/relocation/presence.ts'
import { Duplicates } from '../../../../../src/server/peers/duplicates.ts'
import type { InquiryResp, Notice } from '../../../../../src/server/peers/peer-messages.ts'
import { Machine, SELF } from '../../../../support/server/node-harness.ts'

const SILENT = { info: () => {}, warn: () => {}, error: () => {} }
const AT = { host: 'b', port: 6001 }

test('a newly confirmed copy is not mistaken for its original, which must exit', async () => {
  const { io } = new Machine()
  const ends: string[] = []
  const sent: Notice[] = []
  const presence = new Presence({
    io,
    logger: SILENT,
    directory: 'data',
    moveCommand: 'raftcached moved data',
    self: { id: SELF, cip: SELF, cport: 7001, sip: SELF, sport: 6001 },
    life: 'life',
    protocol: 6,
    electionTimeoutMs: 600,
    duplicates: new Duplicates(600),
    send: (notice) => void sent.push(notice),
    position: () => null,
    registered: () => [],
    onStillWaiting: () => {},
    onReplaced: () => {},
    onDuplicate: () => {},
    remember: async () => {},
    onAnnounced: () => {},
    onSuperseded: (why) => void ends.push(why),
  })
  const members = [SELF, 'b'].map((id) => ({ id, voter: true, sip: id, sport: 6001 }))
  const position = { term: 1, last: { term: 1, index: 1 }, members }
  const confirmed = presence.confirm('its files were copied', position, 0)
  const answer = (settledMs: number): InquiryResp => ({
    type: 'inquiryResp',
    from: 'b',
    to: SELF,
    life: 'life',
    settledMs,
    verdict: 'alone',
    at: null,
    knownMs: settledMs,
    ...position,
  })
  presence.receive(answer(0), AT)
  const [last] = sent.slice(-1)
  const settledMs = last?.type === 'inquiry' ? last.settledMs : 0
  presence.receive(answer(settledMs), AT)
  expect(await confirmed).toMatchObject({ settledMs })
  // The others say so to whoever still speaks as the original did, and to where this one is.
  const superseded = { type: 'superseded', from: 'b', to: SELF, at: null } as const
  presence.receive({ ...superseded, life: '*', settledMs }, AT)
  expect(ends).toEqual([])
  presence.receive({ ...superseded, life: '*', settledMs: settledMs + 1 }, AT)
  expect(ends).toHaveLength(1)
})
