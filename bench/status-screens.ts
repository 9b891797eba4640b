/**
 * Captures the example screens of docs/reference/status.md from real clusters on loopback.
 *
 *     npm run docs -- status           all screens
 *     npm run docs -- status three     one screen
 *
 * The output of `raftcached status` is inserted below the page's `<!-- screen: NAME -->` line.
 */
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs, promisify } from 'node:util'
import { TestCluster } from '../test/support/cluster.ts'
import { eventually } from '../test/support/eventually.ts'
import { commandPath } from '../test/support/processes.ts'
import { TextClient } from '../test/support/text-client.ts'
import { say } from './measure.ts'

const PAGE = 'docs/reference/status.md'
const CLIENTS_PER_SERVER = 8

const run = promisify(execFile)

/** @returns the first screen that matches `shows`. */
function screenOf(cluster: TestCluster, shows: RegExp): Promise<string> {
  const args = [commandPath('store'), 'status', '--lbport', String(cluster.lbcport)]
  return eventually(
    `a screen with ${shows}`,
    async () => {
      const { stdout } = await run(process.execPath, args)
      return shows.test(stdout) && stdout
    },
    60_000,
  )
}

/** Runs `use` while clients of all servers read, and occasionally write. */
async function underLoad<T>(cluster: TestCluster, use: () => Promise<T>): Promise<T> {
  let isOver = false
  const ask = async (port: number, name: string) => {
    const client = await TextClient.connect(port)
    for (let at = 0; client && !isOver; at++) {
      const key = `${name}:${at % 1_000}`
      if (at % 5 === 0) await client.set(key, 'v'.repeat(200))
      else await client.get([key])
    }
    client?.close()
  }
  const asking = cluster.servers.flatMap(({ cport }) =>
    Array.from({ length: CLIENTS_PER_SERVER }, (_, at) => ask(cport, `user:${cport}:${at}`)),
  )
  try {
    return await use()
  } finally {
    isOver = true
    await Promise.all(asking)
  }
}

const SCREENS: Readonly<Record<string, () => Promise<string>>> = {
  async three() {
    const cluster = await TestCluster.start(3)
    return using(cluster, () => underLoad(cluster, () => screenOf(cluster, /\n {2}all +[1-9]/)))
  },
  async shards() {
    const place = { cip: '127.0.0.1', sip: '127.0.0.1', command: [] }
    const servers = Array.from({ length: 6 }, () => place)
    const cluster = await TestCluster.launch({ balancer: place, servers, shards: 2 })
    return using(cluster, async () => {
      await cluster.ready()
      const { shards = [], members } = await cluster.status()
      const follower = shards[1]?.members.find((id) => id !== shards[1]?.leader)
      const port = members.find(({ id }) => id === follower)?.cport
      const victim = cluster.servers.find(({ cport }) => cport === port)
      if (victim) await cluster.killServer(victim)
      const screen = await screenOf(cluster, / dead {2}/)
      // The tables are like those of the first screen.
      const lines = screen.split('\n').filter((line) => /^(cluster |! |shard \d+: )/.test(line))
      return `${lines.join('\n').replace(/\n(?=! |shard 0)/g, '\n\n')}\n`
    })
  },
}

async function using(cluster: TestCluster, take: () => Promise<string>): Promise<string> {
  try {
    return await take()
  } finally {
    await cluster.stop()
  }
}

const { positionals } = parseArgs({ allowPositionals: true })
let page = readFileSync(PAGE, 'utf8')
for (const name of positionals.length > 0 ? positionals : Object.keys(SCREENS)) {
  const take = SCREENS[name]
  if (!take) throw new Error(`screens are ${Object.keys(SCREENS).join(', ')}`)
  say(name)
  const mark = `<!-- screen: ${name} -->\n`
  const [before, after] = page.split(mark)
  if (before === undefined || after === undefined) throw new Error(`${PAGE} has no ${mark}`)
  const rest = after.replace(/^\n```text\n[\s\S]*?\n```\n/, '')
  page = `${before}${mark}\n\`\`\`text\n${await take()}\`\`\`\n${rest}`
  writeFileSync(PAGE, page)
}
