/**
 * Password hashes using scrypt (RFC 7914), in the PHC string format:
 *
 *     $scrypt$ln=15,r=8,p=1$<salt, base64>$<hash, base64>
 *
 * Passwords are latin1 strings, one character per byte.
 */
import { scrypt, timingSafeEqual } from 'node:crypto'
import { MIB } from '../protocol/bytes.ts'

export const HASH_START = '$scrypt$'
export const SALT_BYTES = 16

/** 32 MiB and about 0.1 s. Hashes created by other tools may cost up to four times as much. */
const COST = 15
const HASH_BYTES = 32
const MEMORY_BYTES_MAX = 160 * MIB
const HASH = /^\$scrypt\$ln=(1[0-7]),r=8,p=1\$([A-Za-z0-9+/]{11,86})\$([A-Za-z0-9+/]{43})$/

export function isHash(text: string): boolean {
  return HASH.test(text)
}

export async function hashPassword(password: string, salt: Buffer): Promise<string> {
  const hash = await derive(password, salt, COST)
  return `${HASH_START}ln=${COST},r=8,p=1$${base64Of(salt)}$${base64Of(hash)}`
}

export async function matchesHash(password: string, text: string): Promise<boolean> {
  const [, cost, salt, hash] = HASH.exec(text) ?? []
  if (salt === undefined || hash === undefined) return false
  const found = await derive(password, Buffer.from(salt, 'base64'), Number(cost))
  // scrypt pads passwords with zero bytes, so trailing zero bytes would not change the hash.
  return timingSafeEqual(found, Buffer.from(hash, 'base64')) && !password.endsWith('\0')
}

/** Compares in constant time, so that timing does not reveal a matching prefix. */
export function isSamePassword(expected: string, given: string): boolean {
  let difference = expected.length ^ given.length
  for (let at = 0; at < given.length; at++) {
    difference |= given.charCodeAt(at) ^ expected.charCodeAt(at % expected.length)
  }
  return difference === 0
}

function derive(password: string, salt: Buffer, cost: number): Promise<Buffer> {
  const options = { N: 2 ** cost, r: 8, p: 1, maxmem: MEMORY_BYTES_MAX }
  return new Promise((resolve, reject) => {
    scrypt(Buffer.from(password, 'latin1'), salt, HASH_BYTES, options, (error, hash) =>
      error ? reject(error) : resolve(hash),
    )
  })
}

function base64Of(bytes: Buffer): string {
  return bytes.toString('base64').replaceAll('=', '')
}
