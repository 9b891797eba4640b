/** Reads secrets from the terminal without echo, or from standard input. */
import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { sleep } from '../../src/io/io.ts'
import { io } from './io.ts'

/** Browsers allow 4 KiB for a cookie, and web servers about twice as much for all cookies. */
const COOKIE_BYTES_MAX = 64 * 1024
/** The lines of a paste follow each other within this time. */
const PASTE_MS = 150

export interface HiddenInput {
  /** Only a terminal shows the question. @returns null after Ctrl-C, or at the end of the input. */
  ask(question: string): Promise<string | null>
  close(): void
}

export function openHiddenInput(signal?: AbortSignal): HiddenInput {
  const { stdin: input, stderr } = process
  const terminal = input.isTTY === true
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const reader = createInterface({ input, output, terminal, historySize: 0, signal })
  const lines = reader[Symbol.asyncIterator]()
  return {
    async ask(question) {
      if (terminal) stderr.write(question)
      const { value, done } = await lines.next()
      if (terminal && question !== '') stderr.write('\n')
      return done ? null : value.replace(/^\ufeff/, '')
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
  let text = ''
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    text += chunk
    if (text.length > COOKIE_BYTES_MAX)
      throw new Error('standard input is too long for a cookie: give only the session cookie')
  }
  // A cookie is ASCII, so UTF-16 adds only zero bytes and a byte order mark, which is invalid UTF-8.
  return text.replace(/[\0\ufeff\ufffd]/g, '')
}
