/** The npm package memjs, with several servers: ../lists.ts says what it prints. */
import { setTimeout as delay } from 'node:timers/promises'
import { Client } from 'memjs'

/** memjs leaves a call waiting if its connection closes, so the manual advises a deadline. */
const DEADLINE_MS = 6_000

function createClient() {
  return Client.create(process.argv[2], { failover: true, failoverTime: 2, logger: { log() {} } })
}

let client = createClient()
for (let n = 0; ; n++) {
  const begunMs = Date.now()
  const key = `${process.pid}-${n % 100}`
  const calls = client
    .set(key, `${n}`)
    .then(async () => String((await client.get(key)).value) === `${n}`)
    .catch(() => false)
  const outcome = await Promise.race([calls, delay(DEADLINE_MS, 'late')])
  if (outcome === 'late') {
    // The old client would send the abandoned call again at its next connection error.
    client.close()
    client = createClient()
  }
  console.log(begunMs, Date.now() - begunMs, Number(outcome === true))
  await delay(10)
}
