/** Reads and validates PEM certificates and private keys. */
import type { Certificates, ClientTls, Disk } from '../../../src/io/io.ts'
import { certificatesIn, contextFor, matchesKey } from '../../../src/io/tls.ts'
import type { ServerFlags } from '../../../src/options/table.ts'
import { readSecretFile } from './secret-file.ts'

export type TlsFlags = Pick<ServerFlags, 'tlsCert' | 'tlsKey' | 'tlsCa'>

export function tlsPaths({ tlsCert, tlsKey, tlsCa }: TlsFlags): string[] {
  return [tlsCert, tlsKey, tlsCa].filter((path) => path !== undefined)
}

/**
 * @param stem How the names of the flags begin, for messages.
 * @throws Error with a one-line message that names the file.
 */
export async function readCertificates(
  disk: Disk,
  flags: TlsFlags,
  stem = '--tls',
): Promise<Certificates> {
  const { tlsCert, tlsKey } = flags
  if (tlsCert === undefined || tlsKey === undefined) {
    throw new Error(`TLS needs a certificate and its key: give both ${stem}-cert and ${stem}-key`)
  }
  const cert = await readPem(disk, tlsCert, `${stem}-cert`)
  const key = await readSecretFile(disk, tlsKey, `${stem}-key`)
  const fits = matchesKey(cert, key)
  if (fits === null) throw new Error(`${tlsKey} has no private key in PEM without a passphrase`)
  if (!fits) throw new Error(`${tlsKey} is not the key of the first certificate in ${tlsCert}`)
  const expiresMs = Math.min(...certificatesIn(cert).map(({ validTo }) => Date.parse(validTo)))
  const certificates = { cert, key, expiresMs, ...(await readAuthority(disk, flags, stem)) }
  try {
    contextFor(certificates)
  } catch (error) {
    throw new Error(`${tlsCert} can't be used: ${(error as Error).message}`)
  }
  return certificates
}

/** @returns a command's TLS settings; null if it does not use TLS. */
export async function readClientTls(
  disk: Disk,
  flags: TlsFlags & { readonly tls?: boolean },
  stem = '--tls',
): Promise<ClientTls | null> {
  if (flags.tlsCert !== undefined || flags.tlsKey !== undefined)
    return readCertificates(disk, flags, stem)
  return flags.tls || flags.tlsCa !== undefined ? readAuthority(disk, flags, stem) : null
}

async function readAuthority(
  disk: Disk,
  { tlsCa }: TlsFlags,
  stem: string,
): Promise<{ ca?: Buffer }> {
  return tlsCa === undefined ? {} : { ca: await readPem(disk, tlsCa, `${stem}-ca`) }
}

async function readPem(disk: Disk, path: string, flag: string): Promise<Buffer> {
  const pem = await readSecretFile(disk, path, flag)
  const begunCount = String(pem).split('-----BEGIN CERTIFICATE').length - 1
  try {
    if (begunCount > 0 && certificatesIn(pem).length === begunCount) return pem
  } catch {
    // reported below, like a truncated certificate
  }
  const what = begunCount === 0 ? 'no certificate in PEM' : 'a damaged certificate'
  throw new Error(`${path} has ${what}: check ${flag}`)
}
