/** Creates the logger of a process that runs in the foreground. */
import { type Logger, pino } from 'pino'
import { LossyOutput } from './lossy-output.ts'
import { createReadable } from './readable-log.ts'

/** Logs to standard error: readable lines on a terminal, and JSON lines otherwise. */
export function createLogger(name: string, isVerbose = false): Logger {
  const level = isVerbose ? 'debug' : 'info'
  const options = {
    level,
    name,
    base: { name },
    timestamp: () => `,"time":"${new Date().toISOString()}"`,
  }
  const output = new LossyOutput(2, (lost) => {
    log.warn({ lost }, `log lines dropped because the output was blocked: ${lost}`)
  })
  const readable = process.stderr.isTTY
    ? createReadable({ translateTime: 'SYS:HH:MM:ss.l', ignore: 'pid,hostname' })
    : (line: string) => line
  const log = pino(options, { write: (line: string) => output.write(readable(line)) })
  return log
}
