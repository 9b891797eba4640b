/**
 * Frees a buffer immediately by transferring it to a closed port. The garbage collector would free
 * it later, together with many others, which stalls the process.
 */
const { port1: closedPort } = new MessageChannel()
closedPort.close()

export function free(buffer: ArrayBuffer): void {
  closedPort.postMessage(null, [buffer])
}
