/** The operator-facing logger used throughout src. Compatible with pino's loggers. */

export interface Logger {
  /** Absent or a no-op unless debug logging is enabled. */
  debug?(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}
