/**
 * The keys that all servers and load balancers of a cluster share. The first is used to send, and all are
 * accepted; they may be replaced at any time.
 *
 * A key is never used itself. Its id, and what datagrams and streams use, are derived from it.
 */
import { createHmac } from 'node:crypto'
import type { SharedKey, SharedKeys } from '../io/io.ts'

export const KEY_ID_BYTES = 4

export interface ClusterKey extends SharedKey {
  /** From which each start of a process derives a subkey. */
  readonly forDatagrams: Buffer
}

export class ClusterKeys implements SharedKeys {
  /** Whether members without a key are still talked to, in the clear. */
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

/** 32 bytes that tell nothing about the key, nor about those for another purpose. */
export function derive(key: string | Buffer, purpose: string | Buffer): Buffer {
  return createHmac('sha256', key).update(purpose).digest()
}
