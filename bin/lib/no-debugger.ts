/**
 * Keeps SIGUSR1, which log rotation often sends, from opening Node's debugger port: any local user
 * could run code through it. Like launch.ts, this module must be valid in Node.js 12.
 */

/** A helper thread opens the port, so a signal from Node's own startup can take effect late. */
const RECHECKS_MS = [20, 200, 2000]
const DEBUG_FLAG = /(^|\s)--inspect(-brk|-wait)?(=|\s|$)/

function closeDebugger(): void {
  const inspector = process.getBuiltinModule('node:inspector')
  if (inspector.url() !== undefined) inspector.close()
}

export function refuseDebugger(): void {
  // This listener replaces Node's handler. Commands that use the signal add their own.
  process.on('SIGUSR1', () => {})

  const nodeFlags = [...process.execArgv, process.env.NODE_OPTIONS || '']
  if (!process.features.inspector || nodeFlags.some((flags) => DEBUG_FLAG.test(flags))) return
  closeDebugger()
  for (const delayMs of RECHECKS_MS) setTimeout(closeDebugger, delayMs).unref()
}
