/** Wraps an Io so that all its connections use TLS. */
import type { ClientTls, Io } from '../io/io.ts'

/** @param tls Returns the options for the next connection; null for no TLS. */
export function withTls(io: Io, tls: (() => ClientTls) | null): Io {
  if (!tls) return io
  const { network } = io
  return {
    ...io,
    network: { ...network, connect: (remote, handler) => network.connect(remote, handler, tls()) },
  }
}
