/**
 * Takes locks with `add`, as PHP's sessions do, while the disk of a standalone server stalls.
 * Afterwards a lock must exist exactly if its client may believe that it holds the lock.
 */
import { replyPackets, requestPacket, word } from '../../../support/protocol/packets.ts'
import { fail } from '../checks/invariants.ts'
import type { prepareVolatile } from '../clusters/volatile-server.ts'
import type { TimedClient } from '../clusters/with-proxy.ts'

const LOCK_S = 600
const BINARY_ADD = 0x02
/** After this time of a stall, no fill is acknowledged early. */
const FILLS_MS = 600

function addOf(key: string, suffix = ''): string {
  return `add ${key} 0 ${LOCK_S} 1${suffix}\r\n1\r\n`
}

/** @param stall Stalls the disk, and returns the function that ends the stall. */
export async function checkSessionLocks(
  { cluster, scenario, server, ask }: ReturnType<typeof prepareVolatile>,
  stall: () => () => void,
  stallMs: number,
): Promise<void> {
  const clients: TimedClient[] = []
  const send = (requests: string): TimedClient => {
    const client = scenario.connect(server)
    clients.push(client)
    client.send(requests)
    return client
  }
  const [, session] = (await ask('session\r\n')).split(' ')
  await ask(...['php:held', 'php:released', 'session:held'].map((key) => addOf(key)))
  const endStall = stall()
  send(addOf('php:filled'))
  // While a write of the key is pending, later writes need the log even if they change nothing.
  send(`touch php:held ${LOCK_S}\r\n`)
  await cluster.pass(FILLS_MS)
  const text = send(addOf('php:text'))
  const binary = send(
    requestPacket(BINARY_ADD, { key: 'php:binary', extras: word(0) + word(LOCK_S) }),
  )
  send(addOf('php:noreply', ' noreply'))
  send(`once ${session} 1 0\r\n${addOf('php:numbered')}`)
  for (const key of ['php:held', 'session:kept']) send(addOf(key))
  await cluster.pass(stallMs - FILLS_MS - 100)
  for (const key of ['php:released', 'php:filled']) send(`delete ${key}\r\n`)
  send('md php:held C1\r\n')
  const logout = send('delete session:held\r\n')
  await cluster.pass(100)
  endStall()
  await cluster.pass(500)
  const isHeldByKey = {
    'php:text': text.text === 'STORED\r\n',
    'php:binary': replyPackets(binary.text)[0]?.status === 0,
    'php:released': false,
    'php:filled': false,
    'php:held': true,
    'php:noreply': true,
    'php:numbered': true,
    'session:kept': true,
    'session:held': logout.text.includes('not stored'),
  }
  for (const [key, isHeld] of Object.entries(isHeldByKey)) {
    const reply = await ask(`mg ${key}\r\n`)
    if (reply === (isHeld ? 'HD' : 'EN')) continue
    fail(
      isHeld ? 'a held lock outlasts a stall' : 'a stall leaves no lock behind',
      `${key}: ${reply}`,
    )
  }
  for (const client of clients) client.stream.destroy()
}

/**
 * A client reads its lock back after `add` has timed out. The entry of the `add` is the first of the
 * stall, and so becomes durable before its eviction does. The kept write keeps the `add` from being a fill.
 */
export async function checkLockReadBack(
  { cluster, scenario, server }: ReturnType<typeof prepareVolatile>,
  stall: () => () => void,
): Promise<void> {
  const { syncDelayMs } = server.host
  server.host.syncDelayMs = [20, 30]
  const client = scenario.connect(server)
  const endStall = stall()
  await client.ask(`set session:first 0 0 0 noreply\r\n\r\n${addOf('php:read')}`)
  endStall()
  let wasRead = false
  for (const endMs = cluster.world.nowMs + 200; cluster.world.nowMs < endMs;) {
    const reply = await client.ask('mg php:read\r\n')
    if (wasRead && reply === 'EN\r\n') fail('a lock that was read is not evicted', 'php:read')
    wasRead ||= reply === 'HD\r\n'
    await cluster.pass(2)
  }
  server.host.syncDelayMs = syncDelayMs
  client.stream.destroy()
}
