/** Advice for a server that cannot use its data directory, which may be the last copy of the data. */

export function adviceOnStartingOver(directory: string): string {
  return `move ${directory} away and start again as a new server, but only if raftcached status shows that this cluster has a leader and its items without this server`
}
