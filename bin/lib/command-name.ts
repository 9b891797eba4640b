/**
 * Messages name the commands `store` and `client`. A user of `raftcached` may have neither, so in
 * that command the names are replaced on output.
 */

const STORE_WORDS =
  '--help|up|serve|takeover|invite|join|leave|addlb|addsrv|proxy|node|status|usage|shards|remove|transfer-leadership|hand-over|config|keygen|passwd|moved|recover|backup|restore|log|keystore|verify|completion'
/** The overview of commands has the list `client get, gets`, which stays as it is. */
const CLIENT_WORDS = '--help|get(?!,)|read|set|delete|flush|stats|watch|lock|import|export'
/** Excludes a path, a name that is already replaced, and the nouns of a sentence. */
const BEGINS = String.raw`(?<![\w/.:-]|\b(?:raftcached|the|an?|each|every|another) )`
const STORE = new RegExp(String.raw`${BEGINS}store(?= (?:${STORE_WORDS})(?![\w/-]))`, 'g')
const CLIENT = new RegExp(
  String.raw`${BEGINS}client(?= (?:${CLIENT_WORDS})(?![\w/-]))|^client(?=: )`,
  'g',
)

let isCombined = false

/** Declares that the user has typed `raftcached`. */
export function useCombinedCommand(): void {
  isCombined = true
}

export function isCombinedCommand(): boolean {
  return isCombined
}

/** @param message Must not contain stored keys or values, which are never altered. */
export function withCommandName(message: string): string {
  if (!isCombined) return message
  return message.replace(STORE, 'raftcached').replace(CLIENT, 'raftcached client')
}

/** Applies `withCommandName` to all text that is written to a stream of messages. */
export function renameCommandsIn(stream: NodeJS.WriteStream): void {
  const write = stream.write.bind(stream) as (...args: unknown[]) => boolean
  stream.write = (chunk: unknown, ...rest: unknown[]): boolean =>
    write(typeof chunk === 'string' ? withCommandName(chunk) : chunk, ...rest)
}
