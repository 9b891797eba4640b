/** The start and the offline commands agree on whether a data directory may serve. */

import { expect, test } from 'vitest'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { confirmMoved } from '../../../src/server/discovery/relocation/moved.ts'
import { verify } from '../../../src/server/inspect/verify.ts'
import { prepareDirectory } from '../../../src/server/log/directory-marks.ts'
import { recover } from '../../../src/server/offline/recover.ts'
import { grown, turnOff } from '../harness/clusters/grown-cluster.ts'
import { DATA } from '../harness/clusters/processes.ts'

test.each([
  ['removed', DATA, 'was removed from its cluster'],
  ['superseded', `${DATA}/groups/0`, 'is outdated'],
  ['set-aside', DATA, 'sets this data aside'],
])('the mark %s is reported until a recovery, which then serves', async (name, at, why) => {
  const cluster = await grown(2)
  const [first, marked] = cluster.machines
  const { id, token } = marked
  turnOff(first, marked)
  const io = marked.host.boot()
  const logger = { info: () => {}, warn: () => {}, error: () => {} }
  const askAll = async () => {
    await replaceFile(io.disk, at, name, [Buffer.from('before-join-1')])
    const lines: string[] = []
    expect((await verify(io.disk, DATA, ({ what }) => lines.push(what))).corruptionCount).toBe(0)
    expect(lines.at(-1)).toContain(why)
    if (name === 'set-aside') return void (await recover(io, logger, DATA, false))
    for (const isForced of [false, true])
      await expect(recover(io, logger, DATA, isForced)).rejects.toThrow(why)
    expect((await confirmMoved(io, DATA)).refusal).toContain(why)
    await expect(prepareDirectory(io.disk, DATA, token?.cluster)).rejects.toThrow(why)
  }
  await Promise.all([askAll(), cluster.pass(2_000)])
  await cluster.recover(marked)
  expect(marked.replica?.raft.leaderId).toBe(id)
})
