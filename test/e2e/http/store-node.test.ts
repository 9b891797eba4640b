/**
 * Six processes of `raftcached node` with two shards. One is killed and returns, one is deleted and added, a
 * seventh joins, and then there are three shards.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { longDescribe } from '../../support/long.ts'
import { commandPath, kill, makeDirectory } from '../../support/processes.ts'

const NETWORK = '127.10.0'
const PORT = 8080
const ENDS = [2, 3, 4, 5, 6, 7]
const SHARDS = '/key-value-store-shard'
const KEYS = Array.from({ length: 600 }, (_, at) => `key-${at}`)
/** A multiple of six. With all keys at once, the last writes wait for the CPU beyond their timeout. */
const WRITES_AT_ONCE = 60

const directory = makeDirectory()
const processes = new Map<number, ChildProcess>()
let log = ''

const nameOf = (end: number) => `${NETWORK}.${end}:${PORT}`
const view = (...ends: number[]) => ends.map(nameOf).join()

function start(end: number, environment: Readonly<Record<string, string>>): void {
  const child = spawn(process.execPath, [commandPath('store'), 'node'], {
    cwd: directory,
    env: { PATH: process.env.PATH, SOCKET_ADDRESS: nameOf(end), ...environment },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  child.stderr.on('data', (chunk) => {
    log = (log + chunk).slice(-20_000)
  })
  processes.set(end, child)
}

async function ask(
  end: number,
  method: string,
  path: string,
  fields?: object,
): Promise<Readonly<Record<string, unknown>>> {
  const body = fields === undefined ? {} : { body: JSON.stringify(fields) }
  const response = await fetch(`http://${nameOf(end)}${path}`, { method, ...body })
  return { status: response.status, ...((await response.json()) as object) }
}

const viewOf = async (end: number) => (await ask(end, 'GET', '/key-value-store-view')).view

function seesAll(by: number, ...ends: number[]): Promise<unknown> {
  return eventually(`${ends} in the view`, async () => (await viewOf(by)) === view(...ends), 30_000)
}

/** The view lists a node once it runs, which may be seconds before its shard has a leader. */
function seesFormed(by: number): Promise<unknown> {
  const isFormed = async (id: number) => {
    const { status } = await ask(by, 'GET', `${SHARDS}/shard-id-key-count/${id}`)
    const members = await ask(by, 'GET', `${SHARDS}/shard-id-members/${id}`)
    return status === 200 && String(members['shard-id-members']).split(',').length === 3
  }
  const areFormed = async () => (await isFormed(0)) && (await isFormed(1))
  return eventually('two shards of three nodes, each with a leader', areFormed, 30_000)
}

// Only Linux has all addresses that begin with 127.
longDescribe('six nodes', () => {
  beforeAll(async () => {
    for (const end of ENDS) start(end, { VIEW: view(...ENDS), SHARD_COUNT: '2' })
    await Promise.all(ENDS.map((end) => seesAll(end, ...ENDS)))
    await Promise.all(ENDS.map(seesFormed))
  })

  afterAll(async () => {
    await Promise.all([...processes.values()].map((child) => kill(child)))
    rmSync(directory, { recursive: true, force: true })
  })

  test('serve keys through a failure, a removal and a new node', { timeout: 180_000 }, async ({
    onTestFailed,
  }) => {
    onTestFailed(() => console.error(log))
    const metadata = new Map<string, unknown>()
    const put = async (key: string, at: number) => {
      const fields = { value: key, 'causal-metadata': '' }
      const put = await ask(2 + (at % 6), 'PUT', `/key-value-store/${key}`, fields)
      expect(put, `${put.error}`).toMatchObject({ status: 201, replaced: false })
      metadata.set(key, put['causal-metadata'])
    }
    for (let start = 0; start < KEYS.length; start += WRITES_AT_ONCE) {
      await Promise.all(KEYS.slice(start, start + WRITES_AT_ONCE).map(put))
    }
    await expectShares(2)
    await expectKeyRows()

    const dead = processes.get(4)
    await kill(dead ?? null)
    await seesAll(2, 2, 3, 5, 6, 7)
    expect(await ask(2, 'PUT', '/key-value-store/key-0', { value: 'new' })).toMatchObject({
      status: 200,
      replaced: true,
    })
    start(4, { VIEW: view(...ENDS), SHARD_COUNT: '2' })
    await seesAll(2, ...ENDS)

    const fields = { 'socket-address': nameOf(5) }
    expect(await ask(2, 'PUT', '/key-value-store-view', fields)).toEqual({
      status: 404,
      error: 'Socket address already exists in the view',
      message: 'Error in PUT',
    })
    expect(await ask(2, 'DELETE', '/key-value-store-view', fields)).toEqual({
      status: 200,
      message: 'Replica deleted successfully from the view',
    })
    expect(await ask(2, 'DELETE', '/key-value-store-view', fields)).toEqual({
      status: 404,
      error: 'Socket address does not exist in the view',
      message: 'Error in DELETE',
    })
    expect(await ask(2, 'GET', '/key-value-store-view')).toEqual({
      status: 200,
      message: 'View retrieved successfully',
      view: view(2, 3, 4, 6, 7),
    })
    expect(await ask(5, 'GET', '/key-value-store/key-1')).toMatchObject({ status: 503 })
    expect(await ask(3, 'PUT', '/key-value-store-view', fields)).toEqual({
      status: 201,
      message: 'Replica added successfully to the view',
    })

    start(8, { VIEW: view(...ENDS, 8) })
    await seesAll(8, ...ENDS, 8)
    const expectValues = async (ends: readonly number[]) => {
      for (const [at, key] of KEYS.slice(1).entries()) {
        const end = ends[at % ends.length] as number
        expect(await ask(end, 'GET', `/key-value-store/${key}`)).toMatchObject({
          status: 200,
          value: key,
          'causal-metadata': metadata.get(key),
        })
      }
    }
    await expectValues([4, 5, 8])

    const own = await ask(8, 'GET', `${SHARDS}/node-shard-id`)
    const other = own['shard-id'] === '0' ? 1 : 0
    const askedMs = performance.now()
    const moved = { 'socket-address': nameOf(8) }
    expect(await ask(3, 'PUT', `${SHARDS}/add-member/${other}`, moved)).toMatchObject({
      status: 200,
    })
    expect(await ask(8, 'GET', `${SHARDS}/node-shard-id`)).toEqual({
      status: 200,
      message: 'Shard ID of the node retrieved successfully',
      'shard-id': `${other}`,
    })
    console.log(`add-member took ${(performance.now() - askedMs).toFixed(0)} ms`)

    expect(await ask(6, 'PUT', `${SHARDS}/reshard`, { 'shard-count': 10 })).toEqual({
      status: 400,
      message: 'Not enough nodes to provide fault-tolerance with the given shard count!',
    })
    expect(await ask(6, 'PUT', `${SHARDS}/reshard`, { 'shard-count': 3 })).toEqual({
      status: 200,
      message: 'Resharding done successfully',
    })
    await expectShares(3)
    for (const id of [0, 1, 2]) {
      const members = await ask(7, 'GET', `${SHARDS}/shard-id-members/${id}`)
      expect(members.message).toBe('Members of shard ID retrieved successfully')
      expect(String(members['shard-id-members']).split(',').length).toBeGreaterThanOrEqual(2)
    }
    await expectValues([2, 3, 4, 5, 6, 7, 8])
  })

  /** The life of one key, each request at another node. */
  async function expectKeyRows(): Promise<void> {
    const path = '/key-value-store/other'
    const missing = { status: 404, doesExist: false, error: 'Key does not exist' }
    const told = { 'causal-metadata': expect.any(String), 'shard-id': expect.any(String) }
    const rows = [
      [
        'PUT',
        path,
        { value: 'a' },
        { status: 201, message: 'Added successfully', replaced: false, ...told },
      ],
      [
        'PUT',
        path,
        { value: 'b' },
        { status: 200, message: 'Updated successfully', replaced: true, ...told },
      ],
      ['PUT', path, {}, { status: 400, error: 'Value is missing', message: 'Error in PUT' }],
      ['PUT', path + 'k'.repeat(250), { value: 'c' }, { status: 400, error: 'Key is too long' }],
      [
        'GET',
        path,
        undefined,
        { status: 200, doesExist: true, message: 'Retrieved successfully', value: 'b' },
      ],
      ['DELETE', path, {}, { status: 200, doesExist: true, message: 'Deleted successfully' }],
      ['DELETE', path, {}, { ...missing, message: 'Error in DELETE' }],
      ['GET', path, undefined, { ...missing, message: 'Error in GET' }],
    ] as const
    for (const [at, [method, url, fields, answer]] of rows.entries()) {
      expect(await ask(2 + (at % 6), method, url, fields)).toMatchObject(answer)
    }
  }

  /** Each shard has its share of the keys, give or take a quarter. */
  async function expectShares(count: number): Promise<void> {
    const ids = [...Array(count).keys()]
    const answers = await Promise.all(
      ids.map((id) => ask(3, 'GET', `${SHARDS}/shard-id-key-count/${id}`)),
    )
    const counts = answers.map((answer) => Number(answer['shard-id-key-count']))
    expect(counts.reduce((sum, each) => sum + each, 0)).toBe(KEYS.length)
    for (const { message } of answers)
      expect(message).toBe('Key count of shard ID retrieved successfully')
    expect(await ask(3, 'GET', `${SHARDS}/shard-ids`)).toEqual({
      status: 200,
      message: 'Shard IDs retrieved successfully',
      'shard-ids': ids.join(),
    })
    console.log(`keys of ${count} shards: ${counts.join(', ')}`)
    const fair = KEYS.length / count
    for (const each of counts) expect(Math.abs(each - fair)).toBeLessThan(fair / 4)
  }
})
