/** Turns errors into one-line messages for operators. */
import { forCommands } from '../io/connection-advice.ts'
import { printableMessage } from '../protocol/printable.ts'

/** Control characters are escaped, because a message may quote files or the network. */
export function explain(error: unknown): string {
  return printableMessage(forCommands(describe(error)))
}

function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const { code, port, address, path } = error as NodeJS.ErrnoException & {
    port?: number
    address?: string
  }
  switch (code) {
    case 'EADDRINUSE':
      return `port ${port} of ${address} is in use: stop the process that uses it, or choose another port`
    case 'EADDRNOTAVAIL':
      return `${address} is not an address of this machine: choose one that is, and advertise the other`
    case 'ENOTFOUND':
      return `no such host in DNS: ${error.message}`
    case 'EAI_AGAIN':
    case 'EAI_FAIL':
      return `DNS does not answer: ${error.message}`
    case 'EMFILE':
    case 'ENFILE':
      return `too many files are open (${code}): raise the limit (ulimit -n, LimitNOFILE=), or stop the processes that hold them`
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
      return path ? `${path} can't be written (${code}): choose another path` : error.message
    case 'ENOTDIR':
    case 'EEXIST':
      return path ? `${path} is not a directory: choose another path` : error.message
  }
  // The code of a DOMException or of a failed child process is a number.
  const isOfNode = String(code).startsWith('ERR_')
  // Node's own errors put details on additional lines.
  const [first = ''] = isOfNode ? error.message.split('\n') : [error.message]
  return first
}
