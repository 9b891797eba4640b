/**
 * Removes the progress lines that a command prints after waiting for a second, as `status --wait` does.
 * These lines depend on the host's speed. A wait that fails still prints its error, and exits with 1.
 */
export function withoutWaitingLines(output: string): string {
  return output.replace(/^waiting: .*\n?/gm, '')
}
