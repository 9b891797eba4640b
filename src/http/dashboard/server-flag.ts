/** Directs the page's commands to the single server that it shows. Pure. */
import type { Overview } from '../../admin/overview.ts'
import { shellWord } from '../../protocol/words.ts'

/** Commands find a server here without a flag. */
const DEFAULT_ADDRESS = '127.0.0.1:11211'

/** For a command on the server's machine; empty if it needs no flag, or in a cluster. */
export function serverFlagOf({ singleServer }: Overview): string {
  const address = singleServer?.address
    ?.replace(/^0\.0\.0\.0:/, '127.0.0.1:')
    .replace(/^\[::\]:/, '[::1]:')
  return !address || address === DEFAULT_ADDRESS ? '' : `--server ${shellWord(address)}`
}
