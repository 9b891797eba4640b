/**
 * TLS over an open socket: with certificates for clients, and with a pre-shared key between
 * members. A socket is handed over only once the peer has authenticated as required; otherwise it
 * is destroyed with a `TlsError`.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import net from 'node:net'
import tls from 'node:tls'
import { ADVICE } from './connection-advice.ts'
import {
  type Address,
  type Certificates,
  type ClientTls,
  type ConnectTls,
  type ListenTls,
  type SharedKeys,
  TlsError,
} from './io.ts'
import { writeInSlices } from './sliced-writes.ts'

/** The only suite: no certificate can substitute for the key, and it has forward secrecy. */
const PSK_OPTIONS = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const
const HANDSHAKE_MS = 10_000
/** The first byte of a handshake. */
const HANDSHAKE = 0x16
/** How long a plaintext client has to read why it was rejected. */
const LINGER_MS = 1_000
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** @param socket The socket to use from now on; the original one for a plaintext connection. */
export type OnReady = (socket: net.Socket, keyId?: string) => void

interface Handshake {
  readonly onReady: OnReady
  keyId?: string
}

/** Parts of Node's objects that its types omit. */
interface Internals {
  /** On a TLS socket: the underlying socket. */
  readonly _parent?: net.Socket
  /** On a TLS server: its context. */
  readonly _sharedCreds?: tls.SecureContext
}

/** Performs the TLS handshake for the sockets accepted on one port. */
export class TlsAcceptor {
  readonly #tls: ListenTls
  readonly #refusal: string
  /** Used only for handshakes; it never listens. */
  readonly #server: tls.Server
  #certificates: Certificates | null = null
  /** Handshakes in progress, by socket address. */
  readonly #handshakes = new Map<string, Handshake>()

  /** @param refusal The reply to a plaintext client. Peer ports send no reply. */
  constructor(options: ListenTls, refusal: string) {
    this.#tls = options
    this.#refusal = 'find' in options ? '' : refusal
    this.#server =
      'find' in options
        ? this.#serverWithKeys(options)
        : tls.createServer({ requestCert: options.current.ca !== undefined })
    this.#server.on('tlsClientError', (error, secure) => {
      const { remoteAddress: host = '', remotePort: port = 0 } =
        (secure as Internals)._parent ?? secure
      this.#reportFailure({ host, port }, describeFailure(error, secure))
    })
    this.#server.on('secureConnection', (secure) => {
      const handshake = this.#handshakes.get(nameOf(secure))
      // A resumed session has not proved a key, and its original key may have been revoked.
      if (!handshake || ('find' in options && handshake.keyId === undefined)) secure.destroy()
      else {
        secure.allowHalfOpen = true
        secure.disableRenegotiation()
        writeInSlices(secure)
        secure.on('error', () => secure.destroy())
        handshake.onReady(secure, handshake.keyId)
      }
    })
  }

  /** Failures on a peer port are counted by PeerTransport instead. */
  #reportFailure(from: Address, cause: string): void {
    if ('current' in this.#tls) this.#tls.onHandshakeFailed?.(from, cause)
  }

  #serverWithKeys(keys: SharedKeys): tls.Server {
    const pskCallback = (secure: tls.TLSSocket, keyId: string) => {
      const handshake = this.#handshakes.get(nameOf(secure))
      if (handshake) handshake.keyId = keyId
      return keys.find(keyId)?.secret ?? null
    }
    return tls.createServer({ ...PSK_OPTIONS, pskCallback })
  }

  /** @param onRefused Called before the socket is closed because of what the peer sent. */
  accept(socket: net.Socket, onReady: OnReady, onRefused = (_: TlsError) => {}): void {
    const { acceptsPlain } = this.#tls
    const name = nameOf(socket)
    let timer: NodeJS.Timeout | undefined
    const destroyAfter = (ms: number) => {
      clearTimeout(timer)
      timer = setTimeout(() => socket.destroy(), ms).unref()
    }
    const handshake: Handshake = {
      onReady: (ready, keyId) => {
        clearTimeout(timer)
        this.#handshakes.delete(name)
        onReady(ready, keyId)
      },
    }
    if (!acceptsPlain) destroyAfter(HANDSHAKE_MS)
    socket.on('error', () => {})
    socket.prependOnceListener('close', () => {
      clearTimeout(timer)
      if (this.#handshakes.get(name) !== handshake) return
      this.#handshakes.delete(name)
      if (handshake.keyId !== undefined) onRefused(new TlsError('has another key'))
    })
    socket.once('readable', () => {
      const first: Buffer | null = socket.read()
      if (!first) return void socket.destroy()
      socket.unshift(first)
      if (first[0] === HANDSHAKE) {
        destroyAfter(HANDSHAKE_MS)
        this.#handshakes.set(name, handshake)
        this.#startHandshake(socket)
      } else if (acceptsPlain) setImmediate(() => socket.destroyed || onReady(socket))
      else {
        const { remoteAddress: host = '', remotePort: port = 0 } = socket
        this.#reportFailure({ host, port }, 'the client does not use TLS')
        onRefused(new TlsError('speaks no TLS', true))
        destroyAfter(LINGER_MS)
        socket.on('data', () => {}).end(this.#refusal)
      }
    })
  }

  #startHandshake(socket: net.Socket): void {
    if ('current' in this.#tls && this.#tls.current !== this.#certificates) {
      this.#certificates = this.#tls.current
      this.#server.setSecureContext(this.#certificates)
      // Trust intermediate CAs as anchors too. Node has an option for that only on clients.
      const { _sharedCreds: shared } = this.#server as Internals
      shared?.context.setAllowPartialTrustChain?.()
    }
    socket.allowHalfOpen = false // a peer that half-closes now can never finish the handshake
    this.#server.emit('connection', socket)
  }
}

/** @returns one of a fixed set of texts: nothing in it comes from the client. */
function describeFailure(error: Error & { reason?: string }, secure: tls.TLSSocket): string {
  if (secure.authorizationError) {
    return `the client's certificate was rejected (${secure.authorizationError}): check it and --tls-ca`
  }
  if (error.reason === undefined) {
    return "the connection closed or timed out: check that the client trusts this server's certificate"
  }
  if (error.reason.includes('did not return a certificate')) {
    return 'the client sent no certificate, but --tls-ca requires one'
  }
  return `${error.reason}: check the client's TLS settings, and that it trusts this server's certificate`
}

function nameOf({ remoteAddress, remotePort, localAddress }: net.Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}

/** Cached, because creating a context takes milliseconds. */
const contexts = new WeakMap<object, tls.SecureContext>()

/** @throws Error if a certificate or key can't be used. */
export function contextFor(options: ClientTls | typeof PSK_OPTIONS): tls.SecureContext {
  const given = options as tls.SecureContextOptions
  const context =
    contexts.get(options) ??
    tls.createSecureContext({ ...given, allowPartialTrustChain: given.ca !== undefined })
  contexts.set(options, context)
  return context
}

/** @param host The name that the server's certificate must contain. */
export function startTls(
  socket: net.Socket,
  host: string,
  options: ConnectTls,
  onReady: OnReady,
  onRefused: (error: TlsError) => void,
): void {
  const isKey = 'secret' in options
  const name = isKey ? host : (options.servername ?? host)
  const secure = tls.connect({
    socket,
    host: name,
    secureContext: contextFor(isKey ? PSK_OPTIONS : options),
    ...(isKey && { pskCallback: () => ({ psk: options.secret, identity: options.id }) }),
    ...(!isKey && net.isIP(name) === 0 && { servername: name }),
    rejectUnauthorized: false, // decided below, before anything is written
  })
  secure.on('error', (error: NodeJS.ErrnoException & { reason?: string }) => {
    if (error.code?.startsWith('ERR_SSL')) onRefused(new TlsError(whyRefused(error.reason ?? '')))
    secure.destroy()
  })
  secure.once('secureConnect', () => {
    if (isKey) return onReady(secure, options.id)
    if (secure.authorized || hasSameCertificate(secure, options)) {
      if (options.cert) explainEarlyClose(secure, onRefused)
      return onReady(secure)
    }
    const code = String(secure.authorizationError)
    const why = code.includes('ALTNAME')
      ? `has a certificate that does not name ${name}: use a name listed in the certificate`
      : `has a certificate that is not trusted (${code}): ${ADVICE.checkAuthority.command}`
    onRefused(new TlsError(why))
    secure.destroy()
  })
}

/** A server that rejects the client's certificate completes the handshake, then just closes. */
function explainEarlyClose(secure: tls.TLSSocket, onRefused: (error: TlsError) => void): void {
  const onGone = (error?: NodeJS.ErrnoException) => {
    if (secure.bytesRead > 0 || error?.code?.startsWith('ERR_SSL')) return
    const advice =
      'check that the client certificate is signed by an authority that the server trusts, and is valid for client use'
    onRefused(new TlsError(`closed the connection after the handshake: ${advice}`))
    secure.destroy()
  }
  secure.once('end', onGone).once('error', onGone)
}

function whyRefused(reason: string): string {
  if (/wrong version|packet length/.test(reason)) return `speaks no TLS: ${ADVICE.omitTls.command}`
  return `refused TLS (${reason}): ${ADVICE.checkCertificate.command}`
}

/** The options with which servers connect to each other and to themselves. */
const serverOptions = new WeakSet<ClientTls>()

/** A server connects to itself by a name that its certificate need not contain. */
function hasSameCertificate(secure: tls.TLSSocket, options: ClientTls): boolean {
  if (!serverOptions.has(options) || !options.cert) return false
  return secure.getPeerX509Certificate()?.raw.equals(new X509Certificate(options.cert).raw) ?? false
}

/**
 * The settings with which a server connects to its cluster's client ports. It presents its own
 * certificate, and trusts the CAs in its files, or the system's if the files contain none.
 */
export function asClient({ cert, key, ca }: Certificates): ClientTls {
  const roots = certificatesIn(cert).filter((each) => each.issuer === each.subject)
  const trusted = [...roots.map(String), ...(ca ? [ca] : [])]
  const options = { cert, key, ...(trusted.length > 0 && { ca: trusted }) }
  serverOptions.add(options)
  return options
}

/** @throws Error if a certificate is corrupt. */
export function certificatesIn(pem: string | Buffer): X509Certificate[] {
  return (String(pem).match(CERTIFICATE) ?? []).map((text) => new X509Certificate(text))
}

/** Whether a private key matches the first certificate; null if either cannot be parsed. */
export function matchesKey(cert: Buffer, key: Buffer): boolean | null {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))
  } catch {
    return null
  }
}
