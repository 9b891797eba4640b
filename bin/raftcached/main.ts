/** Runs `raftcached`, whose short name is `store`. The first argument `client` selects the client. */

/** One line of at most 80 characters for each command, the common ones first. */
const overview = (name: string) => `\
Usage: ${name} <command> [options]

A memcached that does not lose your sessions.

Get started:
  takeover             replace this machine's memcached; keep its sessions
  status               show whether all is well, and what to do if not
  client               get, set, list and delete keys, or open a prompt
  serve                run one server, with memcached's options
  up                   run three servers on this machine, to try them out

Survive a dead machine:
  invite               print the token with which other machines join
  join                 add this machine to the cluster of a token
  leave                take this machine out of its cluster

Manage data and access:
  usage                print the items and bytes of each key prefix
  config               show or change which keys are kept, and other settings
  backup               save the durable items to a file
  restore              restore a cluster or some keys from a backup
  passwd               add or update a user
  keygen               create a cluster key

Run a dedicated cluster (advanced):
  addlb                run a load balancer
  addsrv               run a server that registers with load balancers
  proxy                run a proxy that hides server failures from clients
  shards               print the shards, or reshard the cluster
  node                 run a load balancer and a server, with a JSON API

Maintain and repair:
  remove               remove a server from the cluster
  transfer-leadership  make another server the leader (alias: hand-over)
  recover              recover from a lost majority or a damaged single server
  moved                confirm that a server's data directory was moved
  verify               check a server's data or a backup for corruption
  log                  print the writes in a server's log
  keystore             print the items in a snapshot or a backup

Other commands and options:
  completion           print a shell completion script
  -V, --version        print the version
  -h, --help           print help; for one command: raftcached up --help

For get, set and the other commands of the client: raftcached client --help
`

/** @param name The name by which the program was invoked. */
export async function main(name: 'raftcached' | 'store'): Promise<void> {
  const typed = process.argv.slice(2)
  const clientAt = typed[0] === 'help' ? 1 : 0
  if (typed[clientAt] === 'client') {
    const program = (await import('../client/program.ts')).clientProgram().name(`${name} client`)
    await program.parseAsync(typed.toSpliced(clientAt, 1), { from: 'user' })
    return
  }
  const { ignoreOutputErrors } = await import('../lib/output.ts')
  const { runStore, storeProgram } = await import('../store/program.ts')
  ignoreOutputErrors()
  const program = await storeProgram(typed[0])
  program.helpInformation = () => overview(name)
  await runStore(program.name(name))
}
