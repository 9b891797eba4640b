/** Creates the logger of a process that runs in the foreground. */
import { type Logger, levels, pino } from 'pino'
import { printableMessage } from '../../src/protocol/printable.ts'
import { wantsPlainLog } from './launch.ts'
import { LossyOutput } from './lossy-output.ts'
import { createReadable } from './readable-log.ts'
import { IS_JOURNAL, type LogLevel, withPriority } from './service-manager.ts'

/**
 * Logs to standard error: readable lines on a terminal, and JSON lines otherwise. The journal gets plain
 * text only with `--plain-log`, which a new installation sets, so that an upgrade breaks no log collector.
 */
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
  const format = chooseFormat()
  const write = (line: string): void => output.write(withPriority(levelOf(line), format(line)))
  const log = pino(options, { write })
  return log
}

function chooseFormat(): (line: string) => string {
  if (process.stderr.isTTY)
    return createReadable({ translateTime: 'SYS:HH:MM:ss.l', ignore: 'pid,hostname' })
  return IS_JOURNAL && wantsPlainLog() ? journalLineOf : (line) => line
}

/** The journal records the time, the process and the priority. Only a debug message needs its fields. */
function journalLineOf(line: string): string {
  const level = levelOf(line)
  if (level === 'debug') return line
  const { msg = '' } = JSON.parse(line) as { msg?: string }
  const label = level === 'warn' && !msg.startsWith('problem: ') ? 'warning: ' : ''
  return `${label}${printableMessage(msg)}\n`
}

/** pino begins each line with its level. */
function levelOf(line: string): LogLevel {
  return levels.labels[Number.parseInt(line.slice('{"level":'.length), 10)] as LogLevel
}
