#!/usr/bin/env node
/**
 * The `raftcached` command: runs the commands of `store`, and after the word `client` those of
 * `client`.
 */
import type { Command } from 'commander'
import { ignoreUnwritten } from './lib/output.ts'
import { runStore, storeProgram } from './store/program.ts'

/** The help of both programs, for one screen of 80 by 24 characters. */
const OVERVIEW = `\
Usage: raftcached <command> [options]

A durable, replicated key-value store that any memcached client can use.

Run it:
  up                      a local cluster: a load balancer and three servers
  addlb, addsrv           a load balancer, or a server, by itself
  node                    both, and JSON over HTTP, for a sharded store
  status, shards          what is wrong, the members, and who leads
  config, keygen, passwd  change a setting; make a cluster key, a user
  remove, hand-over       take a server out, let another one lead
  backup, restore         all items to a file, and a new cluster from it
  recover, moved          when most disks are lost for good; when data was moved
  log, keystore, verify   what is in a server's files, and is it whole?
  completion              of raftcached, store and client, in a shell

Use it:
  client                  a prompt
  client get, gets, read, set, write, add, replace, append, prepend, cas, incr,
         decr, delete, touch, flush, stats, status, iset, iget, import, export

  -V, --version           print the version
  -h, --help              also of a command: raftcached up --help
`

/** Replaces the program's name in its help and error messages by the one that was typed. */
function renameTo(name: string, program: Command): void {
  const words = program.commands.map((command) => command.name()).join('|')
  const own = new RegExp(
    `\\b${program.name()}(?= (?:${words})\\b| \\[| --)|(?<=^ {2}|\\| )${program.name()}$`,
    'gm',
  )
  const rename = (text: string) => text.replace(own, name)
  for (const command of [program, ...program.commands]) {
    command.configureOutput({
      writeOut: (text) => process.stdout.write(rename(text)),
      writeErr: (text) => process.stderr.write(rename(text)),
    })
  }
}

const typed = process.argv.slice(2)
const clientAt = typed[0] === 'help' ? 1 : 0
if (typed[clientAt] === 'client') {
  const program = (await import('./client/program.ts')).clientProgram()
  renameTo('raftcached client', program)
  await program.parseAsync(typed.toSpliced(clientAt, 1), { from: 'user' })
} else {
  ignoreUnwritten()
  const program = await storeProgram(typed[0])
  renameTo('raftcached', program)
  program.helpInformation = () => OVERVIEW
  await runStore(program)
}
