/**
 * Notices by their values the sessions that are written to a volatile cache, for the status. Pure.
 *
 * Only a few of the writes are examined. Each shape of key has a turn of its own, so that many cached
 * items do not hide a few sessions.
 */
import { recognizeSession } from '../../../protocol/programs/session-values.ts'
import type { Evictable } from '../../keystore/evictable.ts'

const SKIPPED_COUNT = 63
/** A shorter command has no session as its value. */
const REST_BYTES_MIN = 48
/** A digest ends in so many hexadecimal digits, which other IDs rarely do. */
const HEX_TAIL_LENGTH = 8

export class SessionSightings {
  /** How many more writes to skip, by the length of the key and by whether it ends in a digest. */
  readonly #skips = new Uint8Array(2 * 256)

  /** @param commandBytes The length of the command that writes the key. */
  isDue(key: string, commandBytes: number): boolean {
    if (commandBytes < key.length + REST_BYTES_MIN) return false
    const shape = 2 * key.length + Number(endsInHex(key))
    const skips = this.#skips[shape] ?? 0
    this.#skips[shape] = skips === 0 ? SKIPPED_COUNT : skips - 1
    return skips === 0
  }

  examine(key: string, value: Buffer, evictable: Evictable | null): void {
    if (!evictable?.isPossibleSession(key)) return
    const { software, form } = recognizeSession(key, value) ?? {}
    if (software && form)
      evictable.addUnprotected({ software, use: 'session', prefix: form.prefix, form: form.text })
  }
}

function endsInHex(key: string): boolean {
  for (let at = key.length - 1; at >= key.length - HEX_TAIL_LENGTH; at--) {
    const code = key.charCodeAt(at)
    if (!((code >= 0x30 && code <= 0x39) || (code >= 0x61 && code <= 0x66))) return false
  }
  return true
}
