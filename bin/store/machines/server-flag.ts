/** Keeps `invite` and `leave` from acting on another server than the operator means. */
import type { Command } from 'commander'

/**
 * Without `--cluster`, `invite` and `leave` restart or stop the systemd service. An operator who has
 * named a server, by flag or by variable, may mean another one.
 */
export function refuseServerWithoutCluster(command: Command): void {
  const { server, cluster } = command.opts()
  if (server === undefined || cluster !== undefined) return
  const isTyped = command.getOptionValueSource('server') === 'cli'
  const [name, remove] = isTyped ? ['--server', 'omit'] : ['RAFTCACHED_SERVER', 'unset']
  command.error(
    `error: ${name} needs --cluster: add --cluster FILE for a server that you have started yourself, or ${remove} ${name} for the systemd service`,
  )
}
