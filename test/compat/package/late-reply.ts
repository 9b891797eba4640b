/** Answers a request in the given phase of a hold, and then dies. Run it in a network namespace of its own. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { FINALIZE_COMMAND, FIREWALL } from '../../../src/io/firewall.ts'

const phase = process.argv[2]
const address = { host: '127.0.0.1', port: 11211 }
const finalize = () => spawnSync(FINALIZE_COMMAND, { shell: true }).status === 0

const server = createServer().listen(address)
let received = ''
const client = connect(address).on('data', (bytes) => {
  received += bytes
})
client.on('error', () => {}).write('delete k')
const [socket] = await once(server, 'connection')
await once(socket, 'data')
socket.on('error', () => {})

if (phase === 'busy') {
  socket.on('data', () => socket.write('END')).write('END')
  client.on('data', () => client.write('get k'))
  await sleep(50)
}
await FIREWALL.holdPorts({
  listeners: [address],
  exempt: [],
  forMs: phase === 'expired' ? 1 : 10_000,
})
if (phase === 'busy') await sleep(700) // TCP repeats the last reply
const hasFinalized = phase === 'held' ? null : finalize()
await new Promise((resolve) => socket.write('DELETED', resolve))
const maySwitch = hasFinalized ?? finalize()
socket.destroy()
server.close()
await FIREWALL.releasePorts()
await sleep(1_500) // TCP would repeat the reply
console.log(JSON.stringify({ maySwitch, received: received.replaceAll('END', '') }))
process.exit()
