/**
 * What to do about a refused connection. Commands and the library share their connection code, but
 * a command has flags and the library has options. Errors begin in the words for commands. Pure.
 */

export const ADVICE = {
  addLogin: { command: 'add --auth-file <path>', library: 'pass the option login to connect' },
  checkLogin: { command: 'check --auth-file', library: 'check the option login' },
  addTls: {
    command: 'add --tls or --tls-ca <path> (--upstream-tls for raftcached proxy)',
    library: 'pass the option tls to connect',
  },
  omitTls: {
    command: 'omit --tls (--upstream-tls for raftcached proxy)',
    library: 'omit the option tls',
  },
  checkAuthority: {
    command: 'check the certificate and --tls-ca (--upstream-tls-ca for raftcached proxy)',
    library: 'check the certificate and the option tls.ca',
  },
  checkCertificate: {
    command:
      'check --tls-cert and --tls-key (--upstream-tls-cert and --upstream-tls-key for raftcached proxy)',
    library: 'check the options tls.cert and tls.key',
  },
} as const

export function forLibrary(message: string): string {
  return Object.values(ADVICE).reduce(
    (text, { command, library }) => text.replaceAll(command, library),
    message,
  )
}

/** For a command that reports an error of the library. */
export function forCommands(message: string): string {
  return Object.values(ADVICE).reduce(
    (text, { command, library }) => text.replaceAll(library, command),
    message.replace(/^connect: /, ''),
  )
}
