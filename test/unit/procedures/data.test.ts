/** Data that is set aside never meets the data of an earlier attempt. */
import { expect, test } from 'vitest'
import type { ServiceHost } from '../../../src/io/service-host.ts'
import { discardData, markDataAside, SET_ASIDE_FILE } from '../../../src/procedures/data.ts'
import { DATA_DIRECTORY, JOURNAL_FILE } from '../../../src/procedures/names.ts'

const TIME = '19700101T000000Z'

/** A host whose clock stands still, with these names in its data directory. */
function hostWith(...names: string[]) {
  const journal = { procedure: 'takeover', origin: 'memcached', lossFromMs: 1 }
  const files = new Map([[JOURNAL_FILE, JSON.stringify(journal)]])
  const moves: string[] = []
  const host = {
    io: { clock: { wallMs: () => 0 } },
    list: async () => names,
    readFile: async (path: string) => files.get(path) ?? null,
    writeFile: async (path: string, text: string) => void files.set(path, text),
    makeDirectory: async () => {},
    rename: async (_: string, to: string) => void moves.push(to),
  }
  return { host: host as unknown as ServiceHost, files, moves }
}

test('three takeovers in the same second use three subdirectories', async () => {
  const first = `interrupted-takeover-${TIME}`
  const { host, moves } = hostWith('groups', first, `${first}-2`)
  await discardData(host, () => {})
  expect(moves).toEqual([`${DATA_DIRECTORY}/${first}-3/groups`])
})

test('two joins in the same second use two subdirectories', async () => {
  const { host, files } = hostWith('groups', `before-join-${TIME}`)
  const run = { host, io: host.io, operator: { say() {} } }
  await markDataAside(run as never, { superseded: null } as never)
  expect(files.get(SET_ASIDE_FILE)).toBe(`before-join-${TIME}-2`)
})
