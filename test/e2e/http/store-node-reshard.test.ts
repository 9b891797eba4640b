/** Four processes of `raftcached node`, whose shards change one time right after the other. */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { longTest } from '../../support/long.ts'
import { commandPath, kill, makeDirectory } from '../../support/processes.ts'

const NODES = [2, 3, 4, 5].map((end) => `127.10.1.${end}:8080`)

async function ask(node: string, path: string, fields?: object) {
  const how = fields && { method: 'PUT', body: JSON.stringify(fields) }
  const response = await fetch(`http://${node}/key-value-store-${path}`, how)
  return { status: response.status, ...((await response.json()) as object) }
}

// Only Linux has all addresses that begin with 127.
longTest(
  'all nodes are in their shards when resharding completes',
  { timeout: 120_000 },
  async () => {
    const cwd = makeDirectory()
    const children: ChildProcess[] = NODES.map((node) => {
      const env = { SOCKET_ADDRESS: node, VIEW: NODES.join(), SHARD_COUNT: '2' }
      return spawn(process.execPath, [commandPath('store'), 'node'], { cwd, env, stdio: 'ignore' })
    })
    onTestFinished(async () => {
      await Promise.all(children.map((child) => kill(child)))
      rmSync(cwd, { recursive: true, force: true })
    })
    for (const node of NODES) {
      const seesAll = async () => JSON.stringify(await ask(node, 'view')).includes(NODES.join())
      await eventually('all nodes in the view', seesAll, 30_000)
    }
    const done = { status: 200, message: 'Resharding done successfully' }
    for (const node of NODES) {
      expect(await ask(node, 'shard/reshard', { 'shard-count': 1 })).toEqual(done)
      expect(await ask(node, 'shard/shard-id-members/0')).toMatchObject({
        'shard-id-members': NODES.join(),
      })
      const added = await ask(node, 'shard/add-member/0', { 'socket-address': NODES[1] })
      expect(added).toMatchObject({ status: 200 })
      expect(await ask(node, 'shard/reshard', { 'shard-count': 2 })).toEqual(done)
    }
  },
)
