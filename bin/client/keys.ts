/** Runs `raftcached client keys`, which prints the keys as they arrive, however many there are. */
import { printableJson } from '../../src/protocol/printable.ts'
import { printing } from '../lib/output.ts'
import { type CliContext, keysWith } from './commands.ts'
import { EXIT } from './outcome.ts'
import { listedKey, noKeys } from './reply.ts'
import { assertIntact, printReplies } from './single.ts'

export const KEYS_HELP = `
The keys come in no particular order. A key that is created or deleted meanwhile may be listed or
not. The servers scan all keys, whatever the prefix. The exit status is 1 if no key is found.`

/** @returns the exit status. */
export async function runKeys(context: CliContext, prefix: string, json: boolean): Promise<number> {
  assertIntact(prefix)
  const count = await printKeys(keysWith(context, prefix), json)
  return count > 0 ? EXIT.done : printReplies([noKeys(prefix)], { json })
}

/** @returns the number of keys. */
export async function printKeys(keys: AsyncIterable<string>, isJson: boolean): Promise<number> {
  let count = 0
  await printing(async (out) => {
    for await (const key of keys) {
      count++
      const { text, json } = listedKey(key)
      out.line(isJson ? printableJson(json) : text)
      await out.maybeFlush()
    }
  })
  return count
}
