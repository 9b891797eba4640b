/**
 * TLS over a socket that is open, by `node:tls`: with certificates for clients, and with a shared key between
 * members. A socket is handed on only once the other side has proved what it has to. Otherwise it is
 * destroyed, with a `TlsError`.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import net from 'node:net'
import tls from 'node:tls'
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

/** With this suite alone no certificate can stand in for the key, and a key that leaks opens no recording. */
const WITH_KEY = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const
const HANDSHAKE_MS = 10_000
/** The first byte of a handshake. */
const HANDSHAKE = 0x16
/** So long a client that speaks no TLS has to read why it is refused. */
const LINGER_MS = 1_000
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** @param socket To be used from now on: the same one if it stays plain. */
export type OnReady = (socket: net.Socket, keyId?: string) => void

interface Handshake {
  readonly onReady: OnReady
  keyId?: string
}

/** Parts of Node's objects that its types omit. */
interface Internals {
  /** Of a TLS socket: the socket below it. */
  readonly _parent?: net.Socket
  /** Of a TLS server: its context. */
  readonly _sharedCreds?: tls.SecureContext
}

/** Takes the sockets that one port has accepted. */
export class TlsAcceptor {
  readonly #tls: ListenTls
  readonly #refusal: string
  /** It listens nowhere. */
  readonly #server: tls.Server
  #certificates: Certificates | null = null
  /** By the addresses of their sockets. */
  readonly #handshakes = new Map<string, Handshake>()

  /** @param refusal What a client is told that speaks no TLS. Strangers at a port for members get nothing. */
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
      // A session that is resumed has shown no key, and its own may have been taken away.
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

  /** Failures at a port for members are counted by the gate instead. */
  #reportFailure(from: Address, cause: string): void {
    if ('current' in this.#tls) this.#tls.onHandshakeFailed?.(from, cause)
  }

  #serverWithKeys(keys: SharedKeys): tls.Server {
    const pskCallback = (secure: tls.TLSSocket, keyId: string) => {
      const handshake = this.#handshakes.get(nameOf(secure))
      if (handshake) handshake.keyId = keyId
      return keys.find(keyId)?.secret ?? null
    }
    return tls.createServer({ ...WITH_KEY, pskCallback })
  }

  /** @param onRefused Called before the socket is closed for what the other side has sent. */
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
        this.#shakeHands(socket)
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

  #shakeHands(socket: net.Socket): void {
    if ('current' in this.#tls && this.#tls.current !== this.#certificates) {
      this.#certificates = this.#tls.current
      this.#server.setSecureContext(this.#certificates)
      // An intermediate CA is a trust anchor too. Unlike clients, Node's servers have no option for that.
      const { _sharedCreds: shared } = this.#server as Internals
      shared?.context.setAllowPartialTrustChain?.()
    }
    socket.allowHalfOpen = false // who ends before the handshake does will never finish it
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

/** To make one takes milliseconds. */
const contexts = new WeakMap<object, tls.SecureContext>()

/** @throws Error if a certificate or key can't be used. */
export function contextFor(options: ClientTls | typeof WITH_KEY): tls.SecureContext {
  const given = options as tls.SecureContextOptions
  const context =
    contexts.get(options) ??
    tls.createSecureContext({ ...given, allowPartialTrustChain: given.ca !== undefined })
  contexts.set(options, context)
  return context
}

/** @param host Which the server's certificate has to name. */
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
    ...{ socket, host: name, secureContext: contextFor(isKey ? WITH_KEY : options) },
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
      if (options.cert) explainSilence(secure, onRefused)
      return onReady(secure)
    }
    const code = String(secure.authorizationError)
    const why = code.includes('ALTNAME')
      ? `has a certificate that does not name ${name}: use a name listed in the certificate`
      : `has a certificate that is not trusted (${code}): check it and --tls-ca (library option: tls.ca)`
    onRefused(new TlsError(why))
    secure.destroy()
  })
}

/** A server that does not trust a client's certificate finishes the handshake, and closes without a word. */
function explainSilence(secure: tls.TLSSocket, onRefused: (error: TlsError) => void): void {
  const onGone = (error?: NodeJS.ErrnoException) => {
    if (secure.bytesRead > 0 || error?.code?.startsWith('ERR_SSL')) return
    const question =
      'check that the client certificate is signed by its --tls-ca and is valid for client use'
    onRefused(new TlsError(`closed the connection after the handshake: ${question}`))
    secure.destroy()
  }
  secure.once('end', onGone).once('error', onGone)
}

function whyRefused(reason: string): string {
  if (/wrong version|packet length/.test(reason))
    return 'speaks no TLS: omit --tls (library option: tls)'
  return `refused TLS (${reason}): check --tls-cert and --tls-key (library options: tls.cert, tls.key)`
}

/** The options by which servers ask each other, and themselves. */
const ofServers = new WeakSet<ClientTls>()

/** A server reaches itself by a name that its certificate need not have. */
function hasSameCertificate(secure: tls.TLSSocket, options: ClientTls): boolean {
  if (!ofServers.has(options) || !options.cert) return false
  return secure.getPeerX509Certificate()?.raw.equals(new X509Certificate(options.cert).raw) ?? false
}

/**
 * How a server connects to the clients' ports of its cluster. It shows its own certificate, and trusts the
 * authorities that its files have; if they have none, those of the system.
 */
export function asClient({ cert, key, ca }: Certificates): ClientTls {
  const roots = certificatesIn(cert).filter((each) => each.issuer === each.subject)
  const trusted = [...roots.map(String), ...(ca ? [ca] : [])]
  const options = { cert, key, ...(trusted.length > 0 && { ca: trusted }) }
  ofServers.add(options)
  return options
}

/** @throws Error if one of them is damaged. */
export function certificatesIn(pem: string | Buffer): X509Certificate[] {
  return (String(pem).match(CERTIFICATE) ?? []).map((text) => new X509Certificate(text))
}

/** Whether a private key is that of the first certificate; null if it is no key. */
export function fitsKey(cert: Buffer, key: Buffer): boolean | null {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))
  } catch {
    return null
  }
}
