/** A loopback proxy that fragments and delays data at random, and can break connections. */
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { Dice } from '../random.ts'

export const HOST = '127.0.0.1'

/** A log-uniform size from 1 to `max`. */
export const anySize = (dice: Dice, max: number) => Math.ceil(max ** (dice.integer(0, 999) / 1_000))

/**
 * @param breaks Whether to reset or close connections, half of them during the handshake.
 * @returns the proxy's port.
 */
export async function unreliableProxy(dice: Dice, port: number, breaks = false): Promise<number> {
  const options = { allowHalfOpen: true, noDelay: true }
  const server = net.createServer(options, (near) => {
    const far = net.connect({ ...options, host: HOST, port })
    let leftBytes = breaks ? anySize(dice, 4_000_000) : Number.POSITIVE_INFINITY
    const cut = () => {
      for (const socket of [near, far]) {
        if (socket.readyState === 'open' && dice.chance(0.5)) socket.resetAndDestroy()
        else socket.destroy()
      }
    }
    const pass = async (from: net.Socket, to: net.Socket) => {
      for await (let rest of from.on('error', () => {}).iterator({ destroyOnReturn: false })) {
        while (rest.length > 0) {
          const chunk = rest.subarray(0, Math.min(leftBytes, anySize(dice, 1_000_000)))
          rest = rest.subarray(chunk.length)
          leftBytes -= chunk.length
          const error = await new Promise((resolve) => to.write(chunk, resolve))
          if (error || leftBytes === 0) return cut()
          if (dice.chance(0.2)) await delay(anySize(dice, 20))
        }
      }
      to.end()
    }
    pass(near, far).catch(cut)
    pass(far, near).catch(cut)
  })
  await once(server.listen(0, HOST), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as net.AddressInfo).port
}
