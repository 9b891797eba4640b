/**
 * Runs commands from a pipe or a file, one at a time.
 *
 * Replies go to standard output in order. A failed command prints `error: line N: reason`, and the
 * script continues unless no server can be reached or the input is no script. At the end, standard
 * error gets the number of failures, and the exit status is that of the most severe one.
 */
import type { Readable, Writable } from 'node:stream'
import { explain } from '../../src/admin/explain.ts'
import { decodeUtf8 } from '../../src/protocol/latin1.ts'
import { printableJson } from '../../src/protocol/printable.ts'
import { invisibleWarning } from './invisible.ts'
import { EXIT, errorJson, exitStatusOf, moreSevere, UsageError } from './outcome.ts'
import { scriptLines } from './script-lines.ts'
import type { Session } from './session.ts'

const WARNINGS_MAX = 10

export interface Streams {
  readonly input: Readable
  readonly output: Writable
  /** For warnings, and the summary at the end. */
  readonly errors: Writable
}

/** @returns the exit status. */
export async function runScript(
  session: Session,
  { input, output, errors }: Streams,
  isJson: boolean,
): Promise<number> {
  let status: number = EXIT.done
  let number = 0
  let failures = 0
  let warnings = 0
  let firstFailure = ''
  let isStopped = false
  const isTerminal = 'isTTY' in output && output.isTTY === true
  const failed = (failureStatus: number, why: string) => {
    status = moreSevere(status, failureStatus)
    if (failures++ === 0) firstFailure = `line ${number}: ${why}`
  }
  const say = (text: string, json: object) =>
    write(output, isJson ? printableJson({ line: number, ...json }) : text)

  for await (const bytes of scriptLines(input)) {
    number++
    try {
      if (bytes instanceof UsageError) throw bytes
      const line = decode(bytes)
      const warning = warnings < WARNINGS_MAX && invisibleWarning(line)
      if (warning) {
        const end = ++warnings === WARNINGS_MAX ? '; further such lines are not reported' : ''
        errors.write(`raftcached client: line ${number}: ${warning}${end}\n`)
      }
      const replies = await session.run(line)
      if (replies === null) break
      for (const { isDone, text, line = text, json } of replies) {
        if (!isDone) failed(EXIT.no, text)
        await say(isTerminal ? text : line, json)
      }
    } catch (error) {
      const message = explain(error)
      const failureStatus = exitStatusOf(error)
      failed(failureStatus, message)
      await say(`error: line ${number}: ${message}`, errorJson(error, message))
      isStopped = failureStatus === EXIT.unreachable || error === bytes
      if (isStopped) break
    }
  }
  input.destroy() // otherwise an active writer would keep this process alive
  if (failures > 0) {
    const what = failures === 1 ? '1 command failed' : `${failures} commands failed, the first`
    const end = isStopped ? '; what follows was not run' : ''
    errors.write(`raftcached client: ${what} on ${firstFailure}${end}\n`)
  }
  return status
}

/** @param bytes The line as latin1 text, one character for each byte. */
function decode(bytes: string): string {
  const line = decodeUtf8(Buffer.from(bytes, 'latin1'))
  if (line !== null) return line
  throw new UsageError(
    'the line is not UTF-8: keys must be text; in a value, write a byte as \\xHH',
  )
}

/** Writes a line, and waits until the output has accepted it. */
function write(output: Writable, line: string): Promise<void> {
  return new Promise((resolve, reject) => {
    output.write(`${line}\n`, (error) => (error ? reject(error) : resolve()))
  })
}
