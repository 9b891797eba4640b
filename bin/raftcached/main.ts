/** Runs `raftcached`: `store`, or `client` if that is the first argument. */

/** The combined help of both programs. It must fit on a screen of 80 by 24 characters. */
const OVERVIEW = `\
Usage: raftcached <command> [options]

A durable, replicated key-value store that any memcached client can use.

Run it:
  takeover, serve, up     replace memcached; run one server; run a local cluster
  invite, join, leave     survive a dead machine: add or take out this machine
  addlb, addsrv, proxy    run one load balancer, one server, or a failover proxy
  node                    run a load balancer and a server, with a JSON API
  status, usage, shards   show problems and members; what is stored; reshard
  config, keygen, passwd  change a setting; create a cluster key or a user
  transfer-leadership     make another voter the leader (alias: hand-over)
  backup, restore         save all items; restore a cluster or some keys
  remove, recover, moved  remove a server; recover a quorum; confirm moved data
  log, keystore, verify   print or check a server's files
  completion              print a shell completion script
Use it:
  client get, gets, read, set, write, add, replace, append, prepend, cas, incr,
         decr, delete, touch, flush, stats, status, watch, lock, import, export,
         iset, iget       without a command, client opens a prompt

  -V, --version           print the version
  -h, --help              print help; for one command: raftcached up --help
`

const typed = process.argv.slice(2)
const clientAt = typed[0] === 'help' ? 1 : 0
if (typed[clientAt] === 'client') {
  const program = (await import('../client/program.ts')).clientProgram()
  await program.parseAsync(typed.toSpliced(clientAt, 1), { from: 'user' })
} else {
  const { ignoreOutputErrors } = await import('../lib/output.ts')
  const { runStore, storeProgram } = await import('../store/program.ts')
  ignoreOutputErrors()
  const program = await storeProgram(typed[0])
  program.helpInformation = () => OVERVIEW
  await runStore(program)
}
