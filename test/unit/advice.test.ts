/** Messages, the web page and the manual advise only commands that the .deb and the tarball have. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { expect, test } from 'vitest'
import { client, store } from '../support/bin/programs.ts'
import { ROOT } from '../support/root.ts'

const namesOf = (command: Command) => [command.name(), ...command.aliases()]
const wordsOf = (program: Command) => program.commands.flatMap(namesOf).join('|')

/** Excludes paths, `raftcached client`, and the nouns of a sentence. */
const BEGINS = String.raw`(?<![\w/.-]|\b(?:raftcached|[Tt]he|[Aa]n?|[Ee]ach|[Ee]very|another|[Nn]o) )`
const OTHER_PROGRAM = new RegExp(
  String.raw`${BEGINS}(?:store (?:${wordsOf(store)})|client (?:${wordsOf(client)})|(?:store|client) --[a-z]+)(?![\w-])`,
  'g',
)
/** The word after the name, and what follows it until the command or the clause ends. */
const MENTION =
  /(?<![\w/.:=-])raftcached( client)?(?: ([a-z][a-z-]*))?(?![\w/-])(?=(.*?)(?:[`|;&#()]|[,.:]\s| -- | (?:raftcached|and|or|with|to) |$))/gm
/** After these, the name begins a command, and not a sentence about the product. */
const BEFORE_COMMAND = /(?:`|\$ |&& |\b(?:sudo|npx|exec|[Ss]ee) |[:,;] run )$/

/** The advice in a text that the package cannot run. */
function faultsIn(text: string): string[] {
  const faults: string[] = text.replace(/\s+/g, ' ').match(OTHER_PROGRAM) ?? []
  for (const { 0: name, 1: isClient, 2: word, 3: rest = '', index } of text.matchAll(MENTION)) {
    const program = isClient ? client : store
    const command = program.commands.find((each) => namesOf(each).includes(word ?? 'prompt'))
    if (command) {
      const known = [...command.options, ...program.options].flatMap((each) => [
        each.long,
        each.short,
      ])
      const flags = rest.match(/(?<= )(--[a-z][a-z-]*|-[a-zA-Z])/g) ?? []
      const unknown = flags.filter((flag) => ![...known, '--help', '-h'].includes(flag))
      faults.push(...unknown.map((flag) => `${name} ${flag}`))
    } else if (word !== undefined && word !== 'help') {
      const before = text.slice(Math.max(0, index - 8), index)
      if (rest.startsWith(' --') || BEFORE_COMMAND.test(before)) faults.push(name)
    }
  }
  return faults
}

/** The text of a file, with each command on one line. */
function adviceOf(path: string): string {
  const text = readFileSync(join(ROOT, path), 'utf8').replace(/\\\n\s*/g, '')
  if (path.endsWith('.md')) {
    return text.replace(/^ *```sh[\s\S]*?```/gm, (block) =>
      block.replace(/^ *(?=raftcached )/gm, '$ '),
    )
  }
  if (!path.endsWith('.ts')) return text
  // Comments are not shown to users, and a backtick only delimits a string.
  return text.replace(/^\s*\/\*[\s\S]*?\*\/|(^| )\/\/ .*/gm, '').replace(/\\n|(?<!\\)`/g, '\n')
}

function faultsOf(paths: readonly string[]): string[] {
  expect(paths).not.toEqual([])
  return paths.flatMap((path) => faultsIn(adviceOf(path)).map((fault) => `${path}: ${fault}`))
}

function filesIn(directory: string): string[] {
  return readdirSync(join(ROOT, directory), { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(join(ROOT, path)).isFile())
}

test.each([
  ['run store config keep a:', ['store config']],
  ['see `client --help`, or run client\nflush', ['client --help', 'client flush']],
  ['run `raftcached repair`', ['raftcached repair']],
  ['use raftcached client drop --all', ['raftcached client drop']],
  ['raftcached status --wait --fast -q', ['raftcached status --fast', 'raftcached status -q']],
  ['raftcached keeps the store up, and a client gets a reply', []],
  ['raftcached client lock a --wait 0 -- ls -l', []],
])('in %j, the check finds %j', (text, faults) => {
  expect(faultsIn(text)).toEqual(faults)
})

test('messages, the web page and the examples', () => {
  // The overview lists `client get` among the commands of raftcached.
  expect(faultsOf(['src', 'bin', 'packaging', 'examples'].flatMap(filesIn))).toEqual([
    'bin/raftcached/main.ts: client get',
  ])
})

test('the manual', () => {
  const faults = faultsOf(['README.md', ...filesIn('docs').filter((path) => path.endsWith('.md'))])
  // The README starts a cluster by hand in a clone, and the upgrade guide speaks of old versions.
  const allowed = /^(README|docs\/guides\/upgrade)\.md: (store|client) /
  expect(faults.filter((fault) => !allowed.test(fault))).toEqual([])
})
