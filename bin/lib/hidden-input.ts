/** Reads secrets from the terminal without echo, or from standard input. */
import { on } from 'node:events'
import { createInterface } from 'node:readline'
import { type Readable, Writable } from 'node:stream'
import { sleep } from '../../src/io/io.ts'
import { linesOf } from '../../src/options/text-file.ts'
import { NO_BYTES } from '../../src/protocol/bytes.ts'
import { io } from './io.ts'

/** Cookies are the longest secrets, and web servers allow about 8 KiB for all of them. */
const INPUT_BYTES_MAX = 64 * 1024
/** How long a pipe that stays open is read after its secret. */
const LINGER_MS = 100
/** The lines of a paste follow each other within this time. */
const PASTE_MS = 150

export interface HiddenInput {
  /** @returns null after Ctrl-C, or at the end of the input. */
  ask(question: string): Promise<string | null>
  close(): void
}

/** Standard input must be a terminal. */
export function openHiddenInput(signal?: AbortSignal): HiddenInput {
  const { stdin: input, stderr } = process
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const reader = createInterface({ input, output, terminal: true, historySize: 0, signal })
  const lines = reader[Symbol.asyncIterator]()
  return {
    async ask(question) {
      stderr.write(question)
      const { value, done } = await lines.next()
      if (question !== '') stderr.write('\n')
      return done ? null : value
    },
    close: () => reader.close(),
  }
}

/** The further lines of a paste belong to the secret too, and must not reach the shell. */
export async function askSecret(question: string, signal?: AbortSignal): Promise<string | null> {
  const input = openHiddenInput(signal)
  const lines: string[] = []
  let line = await input.ask(question)
  while (line !== null) {
    lines.push(line)
    line = await Promise.race([input.ask(''), sleep(io.timers, PASTE_MS).then(() => null)])
  }
  input.close()
  return lines.length > 0 ? lines.join('\n') : null
}

/** A paste at a terminal, or all of a file. @throws Error if there is no text. */
export async function readCookie(): Promise<string> {
  const text = process.stdin.isTTY
    ? await askSecret("Paste the session cookie from your browser's developer tools: ")
    : await readCookieFile()
  if (text?.trim()) return text
  throw new Error('no cookie was given: paste one at the prompt, or pipe one into the command')
}

async function readCookieFile(): Promise<string> {
  const bytes = await readSecretBytes(process.stdin)
  if (bytes.length > INPUT_BYTES_MAX)
    throw new Error('standard input is too long for a cookie: give only the session cookie')
  return linesOf(bytes, 'standard input').join('\n')
}

/** Reads one line of a terminal. Other input is read until it ends, is too long, or has the secret. */
export async function readSecretBytes(
  input: Readable & { readonly isTTY?: boolean },
  hasSecret: (bytes: Buffer) => boolean = () => false,
): Promise<Buffer> {
  let bytes: Buffer = NO_BYTES
  try {
    for await (const [chunk] of on(input.resume(), 'data', { close: ['end', 'pause'] })) {
      bytes = Buffer.concat([bytes, chunk])
      if (input.isTTY || bytes.length > INPUT_BYTES_MAX) break
      if (hasSecret(bytes)) setTimeout(() => input.pause(), LINGER_MS).unref()
    }
  } finally {
    input.pause()
  }
  return bytes
}
