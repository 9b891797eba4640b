/** The places at which a socket unit or a server listens. Pure. */
import type { Address } from './io.ts'
import { addressText, splitAddress } from './io.ts'
import { socketAddress } from './unix-address.ts'

const LOOPBACK: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' }

/** A TCP address, or the path of a Unix socket. */
export type ListenPoint = Address | string

/** @param text As in `ListenStream=`. */
export function parseListener(text: string): ListenPoint {
  if (text.startsWith('/')) return text
  const address = splitAddress(text)
  if (!address) throw new Error(`${text} is neither a TCP address nor the path of a socket`)
  return { host: address.host, port: Number(address.port) }
}

export function listenerText(listener: ListenPoint): string {
  return typeof listener === 'string' ? listener : addressText(listener)
}

/** The address at which this machine reaches a listener. */
export function dialAddress(listener: ListenPoint): Address {
  if (typeof listener === 'string') return socketAddress(listener)
  return { host: LOOPBACK[listener.host] ?? listener.host, port: listener.port }
}
