/** Checks addresses before a server listens on them. */
import net from 'node:net'
import { bindEachFamily } from './addresses.ts'
import { isInherited } from './inherited-sockets.ts'
import type { Address } from './io.ts'
import { prepareSocketFile } from './socket-file.ts'

/**
 * Throws the error that listening would. It does not listen itself, because a client that waits for
 * the port would connect, and then be dropped.
 * @param path Of a Unix socket.
 */
export async function assertFree(addresses: readonly Address[], path?: string): Promise<void> {
  for (const { host, port } of addresses.filter((address) => !isInherited(address))) {
    await bindEachFamily(host, async ({ address }) => {
      new net.BoundSocket({ host: address, port }).close()
      return { close: () => {} }
    })
  }
  if (path !== undefined && !isInherited(path)) await prepareSocketFile(path)
}

/** Throws unless the addresses are inherited or belong to this machine. Their ports may be in use. */
export function assertLocal(addresses: readonly Address[]): Promise<void> {
  const own = addresses.filter((address) => !isInherited(address))
  return assertFree(own.map(({ host }) => ({ host, port: 0 })))
}

/** A TCP port of the loopback interface that is free now. */
export function freePort(host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = net.createServer().on('error', reject)
    server.listen({ host, port: 0 }, () => {
      const { port } = server.address() as net.AddressInfo
      server.close(() => resolve(port))
    })
  })
}
