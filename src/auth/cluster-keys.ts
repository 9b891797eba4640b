/**
 * The keys shared by all servers and load balancers of a cluster, replaceable at run time. The
 * first is used for sending; all are accepted. Only values derived from a key are ever used.
 */
import { createHmac } from 'node:crypto'
import type { SharedKey, SharedKeys } from '../io/io.ts'

export const KEY_ID_BYTES = 4

export interface ClusterKey extends SharedKey {
  /** Each process derives its own datagram subkey from this at startup. */
  readonly forDatagrams: Buffer
}

export class ClusterKeys implements SharedKeys {
  /** Whether members without a key may still communicate in plaintext. */
  readonly acceptsPlain: boolean
  #keys: readonly ClusterKey[] = []

  constructor(texts: readonly string[], acceptsPlain = false) {
    this.acceptsPlain = acceptsPlain
    this.replace(texts)
  }

  replace(texts: readonly string[]): void {
    if (texts.length === 0) throw new Error('a cluster needs at least one key')
    this.#keys = [...new Set(texts)].map(keyOf)
  }

  get first(): ClusterKey {
    return this.#keys[0] as ClusterKey
  }

  get ids(): string[] {
    return this.#keys.map(({ id }) => id)
  }

  find(id: string): ClusterKey | undefined {
    return this.#keys.find((key) => key.id === id)
  }
}

export function keyOf(text: string): ClusterKey {
  return {
    id: derive(text, 'raftcached id').toString('hex', 0, KEY_ID_BYTES),
    secret: derive(text, 'raftcached streams'),
    forDatagrams: derive(text, 'raftcached datagrams'),
  }
}

/** Derives 32 bytes that reveal neither the key nor the bytes derived for another purpose. */
export function derive(key: string | Buffer, purpose: string | Buffer): Buffer {
  return createHmac('sha256', key).update(purpose).digest()
}
