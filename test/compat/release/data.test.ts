/** The data and the backup of every release open whole. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { ShardListing } from '../../../bin/store/shards/table.ts'
import { canRunPages } from '../../support/docs/transcripts.ts'
import { eventually } from '../../support/eventually.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { linesOf, releaseFile, run, unzipRelease } from './files.ts'
import { RELEASES, type StoredStore } from './releases.ts'
import { Sandbox } from './sandbox.ts'

const TEST_MS = 300_000
const START_MS = 90_000
const NAMES = Object.keys(RELEASES)
/** A migrated key keeps its remaining lifetime, so its expiry may shift by a moment. */
const FAR_EXPIRY = /(2099-12-31T23:59:5|2100-01-01T00:00:0)[\d.]*Z/g

async function unpack(release: string): Promise<Sandbox> {
  const sandbox = await Sandbox.create()
  await run('tar', ['-xzf', releaseFile(`${release}/data.tar.gz`), '-C', sandbox.directory])
  return sandbox
}

/** Unpacked files are a copy, whose server would otherwise wait until every voter has confirmed it. */
async function confirmMove(sandbox: Sandbox, commands: readonly string[]): Promise<void> {
  for (const command of commands.filter((each) => !each.startsWith('addlb')))
    await sandbox.run(`moved ${/--data (\S+)/.exec(command)?.[1]}`)
}

/** The lines of an export, in a form that does not depend on the version. */
function itemsIn(text: string, laterFields: readonly string[] = []): string[] {
  const items = linesOf(text.replace(FAR_EXPIRY, '2100')).map((line) => {
    const fields = Object.entries(JSON.parse(line)).filter(([name]) => !laterFields.includes(name))
    return JSON.stringify(fields.sort())
  })
  return items.sort()
}

async function awaitService(sandbox: Sandbox, { access, shardCount }: StoredStore): Promise<void> {
  const isServing = async (): Promise<boolean> => {
    const listing = await sandbox.run(`shards --json ${access}`)
    const { whyNoLeader, moving, shards }: ShardListing = JSON.parse(listing)
    const haveKeys = shards.every(({ ranges }) => ranges.length > 0)
    const isResharded = moving === null && shards.length === (shardCount ?? shards.length)
    return whyNoLeader === null && haveKeys && isResharded
  }
  await eventually('a leader for every key', isServing, START_MS)
}

describe.skipIf(!canRunPages())('stored data', { timeout: TEST_MS }, () => {
  describe.each(Object.entries(RELEASES))('%s', (release, { stores, ...facts }) => {
    const stored = (name: string): string => unzipRelease(`${release}/${name}.gz`).toString()

    async function expectItems(
      sandbox: Sandbox,
      store: StoredStore,
      cache?: string,
    ): Promise<void> {
      await awaitService(sandbox, store)
      await sandbox.run(`client export export.jsonl --force ${store.access}`)
      const exported = readFileSync(join(sandbox.directory, 'export.jsonl'), 'utf8')
      const stays = (item: string): boolean => !cache || !item.includes(`["key","${cache}`)
      const expected = itemsIn(stored(`${store.name}.jsonl`)).filter(stays)
      expect(itemsIn(exported, facts.laterFields).filter(stays)).toEqual(expected)
    }

    // CI has time only for the oldest and the newest stores, and resharding takes both cores.
    const isInCi = release === NAMES[0] || release === NAMES.at(-1)
    const chosen = stores.filter(({ shardCount }) => HAS_LONG_TESTS || (isInCi && !shardCount))

    test.each(chosen)(
      '$name opens, also with a spare server down, and after another kill',
      async (store) => {
        const { commands, access, hasSpare, settings = [] } = store
        const sandbox = await unpack(release)
        if (hasSpare) await confirmMove(sandbox, commands)
        for (const command of hasSpare ? commands.slice(0, -1) : commands) sandbox.start(command)
        await expectItems(sandbox, store)

        await sandbox.killAll()
        for (const command of commands) sandbox.start(command)
        await expectItems(sandbox, store, store.cache)
        await sandbox.run(`status --wait --timeout ${START_MS} ${access}`)
        const config = await sandbox.run(`config ${access}`)
        for (const line of settings) expect(`\n${config}`).toContain(`\n${line}`)
      },
    )

    test('the backup is intact, and restores with all of its items', async () => {
      const sandbox = await Sandbox.create()
      const backup = unzipRelease(`${release}/backup.keystore.gz`)
      writeFileSync(join(sandbox.directory, 'backup.keystore'), backup)
      expect(await sandbox.run('verify backup.keystore')).toMatch(/\nall is well\n$/)
      await sandbox.run('restore backup.keystore --data restored')
      if (facts.hasBackupList) {
        const listed = await sandbox.run('keystore restored')
        return expect(linesOf(listed)).toEqual(linesOf(stored('backup.txt')))
      }
      const { name } = stores[0] as StoredStore
      sandbox.start('serve -p 11211 --data restored')
      await expectItems(sandbox, { name, commands: [], access: '--server 127.0.0.1:11211' })
    })
  })

  test('a load balancer of e9968e6 knows its cluster before a server has registered', async () => {
    const sandbox = await unpack('e9968e6')
    sandbox.start('addlb --data data/lb-19721')
    // Without a leader, the command fails after it has printed the status.
    const printed = () => sandbox.run('status --json').catch(({ stdout }) => stdout)
    const status = JSON.parse(await eventually('the load balancer', printed, START_MS))
    expect(status).toMatchObject({ cluster: '50bdc65a44beebaf', members: [] })
  })

  test('a member of ceb7893 that was recovered by mistake refuses to start', async () => {
    const sandbox = await unpack('ceb7893')
    const command =
      'serve -p 11214 -m 2 --data member4 --cluster cluster.token --sip 127.0.0.1 --sport 6004'
    await expect(sandbox.run(command)).rejects.toMatchObject({
      code: 1,
      stderr: expect.stringContaining('recover'),
    })
  })
})
