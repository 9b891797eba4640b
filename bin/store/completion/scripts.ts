/**
 * Generates completion scripts for bash, zsh and fish. Pure. File names are offered only for values
 * that are paths.
 *
 * Sources: bash's manual, "Programmable Completion"; zsh's, "_arguments"; fish's `complete`.
 */
import type { CommandWords, Flag, ProgramWords, ValueCompletion } from './words.ts'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

export function completionScript(shell: Shell, programs: readonly ProgramWords[]): string {
  const write = { bash, zsh, fish }[shell]
  return [...programs.map(write), RAFTCACHED[shell]].join('\n')
}

/** `raftcached` completes like `store`, or like `client` after that word. */
const RAFTCACHED: Readonly<Record<Shell, string>> = {
  bash: `\
# Completion of raftcached for bash.
_raftcached_complete() {
  if [[ $COMP_CWORD -gt 1 && \${COMP_WORDS[1]} == client ]]; then
    COMP_WORDS=("\${COMP_WORDS[@]:1}")
    ((--COMP_CWORD))
    _client_complete
  else
    _store_complete
    if [[ $COMP_CWORD == 1 && client == "\${COMP_WORDS[1]}"* ]]; then COMPREPLY+=(client); fi
  fi
}
complete -F _raftcached_complete raftcached
`,
  zsh: `\
# Completion of raftcached for zsh.
_raftcached_complete() {
  if ((CURRENT > 2)) && [[ $words[2] == client ]]; then
    shift words
    ((--CURRENT))
    _client_complete
  else
    ((CURRENT == 2)) && compadd client
    _store_complete
  fi
}
compdef _raftcached_complete raftcached
`,
  fish: `\
# Completion of raftcached for fish.
function __raftcached_client
  set -l words (commandline -opc)
  test "$words[2]" = client
end
function __raftcached_client_words
  set -l words (commandline -opc) (commandline -ct)
  complete -C (string escape -- $words[2..] | string join ' ')
end
complete -c raftcached -n 'not __raftcached_client' -w store
complete -c raftcached -n __fish_use_subcommand -a client -d 'read and write keys'
complete -c raftcached -n __raftcached_client -x -a '(__raftcached_client_words)'
`,
}

/** Quotes any text as one word for a shell. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`
}

function list(words: readonly string[]): string {
  return quoted(words.join(' '))
}

const WITH_VALUE = ({ value }: Flag) => value !== null

// ---------------------------------------------------------------- bash

/**
 * Bash splits words at `=` and `:`, so the word to complete may be only the rest of a value.
 * `compopt -o default` offers files; bash 3 does not have it.
 */
function bash({ name, flags, commands }: ProgramWords): string {
  const valueFlags = [...flags, ...commands.flatMap((command) => command.flags)].filter(WITH_VALUE)
  const takesValue = [...new Set(namesOf(valueFlags))].join('|')
  const none = { names: [''], flags }
  const values = [none, ...commands].flatMap((command) =>
    command.flags
      .filter(({ value }) => value !== null && value !== 'anything')
      .map((flag) => `      ${cases(command, flag)}) ${bashValue(flag.value)} ;;`),
  )
  const args = commands.flatMap((command) =>
    command.values.flatMap((value, at) => {
      if (value === 'anything') return []
      const isLast = at === command.values.length - 1
      const count = command.isVariadic && isLast ? '*' : at
      const keys = command.names.map((word) => `${quoted(word)}:${count}`)
      return [`    ${keys.join('|')}) ${bashValue(value)} ;;`]
    }),
  )
  const own = commands.map(
    (command) =>
      `    ${command.names.map(quoted).join('|')}) words=${list(namesOf(command.flags))} ;;`,
  )
  const names = commands.flatMap((command) => command.names)
  return `\
# Completion of ${name} for bash.
_${name}_complete() {
  local cur=\${COMP_WORDS[COMP_CWORD]} prev=\${COMP_WORDS[COMP_CWORD-1]}
  local command='' count=0 skip='' word words=''
  COMPREPLY=()
  if [[ $prev == '=' ]]; then prev=\${COMP_WORDS[COMP_CWORD-2]}; fi
  if [[ $cur == '=' ]]; then cur=''; fi
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    if [[ $word == [=:] ]]; then skip=1; continue; fi
    if [[ $skip ]]; then skip=''; continue; fi
    case $word in
${takesValue ? `      ${takesValue}) skip=1 ;;\n` : ''}\
      -*) ;;
      *) if [[ $command ]]; then ((++count)); else command=$word; fi ;;
    esac
  done
  if [[ $skip ]]; then
    case $command:$prev in
${values.join('\n')}
    esac
    return
  fi
  if [[ $cur == -* ]]; then
    case $command in
${own.join('\n')}
    *) words=${list(namesOf(flags))} ;;
    esac
    COMPREPLY=($(compgen -W "$words" -- "$cur"))
    return
  fi
  case $command:$count in
    :*) COMPREPLY=($(compgen -W ${list(names)} -- "$cur")) ;;
${args.join('\n')}
  esac
}
complete -F _${name}_complete ${name}
`
}

function cases({ names }: Pick<CommandWords, 'names'>, flag: Flag): string {
  return names.flatMap((word) => flag.names.map((one) => `${quoted(word)}:${one}`)).join('|')
}

function bashValue(value: ValueCompletion | null): string {
  if (value === null || typeof value === 'string') return 'compopt -o default 2>/dev/null'
  return `COMPREPLY=($(compgen -W ${list(value)} -- "$cur"))`
}

function namesOf(flags: readonly Flag[]): string[] {
  return flags.flatMap((flag) => flag.names)
}

// ---------------------------------------------------------------- zsh

function zsh({ name, flags, commands }: ProgramWords): string {
  const described = commands.flatMap(({ names, about }) =>
    names.map((word) => `        ${quoted(`${word.replaceAll(':', '\\:')}:${about}`)}`),
  )
  const rest = commands.map(({ names, flags: own, values, isVariadic }) => {
    const args = values.map((value, at) => {
      const count = isVariadic && at === values.length - 1 ? '*' : at + 1
      return quoted(`${count}: :${zshValue(value)}`)
    })
    const specs = [...own.flatMap(zshFlag), ...args]
    const lines = specs.map((spec) => `            ${spec}`).join(' \\\n')
    return `        ${names.map(quoted).join('|')})\n          _arguments -s \\\n${lines} ;;`
  })
  return `\
# Completion of ${name} for zsh.
_${name}_complete() {
  local state line curcontext=$curcontext
  local -a commands
  _arguments -C \\
${flags
  .flatMap(zshFlag)
  .map((spec) => `    ${spec} \\\n`)
  .join('')}\
    '1: :->command' '*:: :->rest'
  case $state in
    command)
      commands=(
${described.join('\n')}
      )
      _describe command commands ;;
    rest)
      case $line[1] in
${rest.join('\n')}
      esac ;;
  esac
}
compdef _${name}_complete ${name}
`
}

function zshFlag({ names, about, value }: Flag): string[] {
  const text = about.replace(/[\\[\]:]/g, '\\$&')
  const takes = value === null ? '' : `: :${zshValue(value)}`
  return names.map((name) => quoted(`${name}[${text}]${takes}`))
}

function zshValue(value: ValueCompletion): string {
  if (value === 'file') return '_files'
  return value === 'anything' ? '' : `(${value.join(' ')})`
}

// ---------------------------------------------------------------- fish

function fish({ name, flags, commands }: ProgramWords): string {
  const complete = (when: string, rest: string) => `complete -c ${name} -n ${quoted(when)} ${rest}`
  const top = '__fish_use_subcommand'
  const lines = [
    `# Completion of ${name} for fish.`,
    `complete -c ${name} -f`,
    ...flags.map((flag) => complete(top, fishFlag(flag))),
    ...commands.flatMap(({ names, about }) =>
      names.map((word) => complete(top, `-a ${fishQuoted(word)} -d ${fishQuoted(about)}`)),
    ),
    ...commands.flatMap(({ names, flags: own, values }) => {
      const when = `__fish_seen_subcommand_from ${names.join(' ')}`
      const args = values.flatMap((value) => {
        if (value === 'anything') return []
        return complete(when, value === 'file' ? '-F' : `-a ${fishQuoted(value.join(' '))}`)
      })
      return [...own.map((flag) => complete(when, fishFlag(flag))), ...new Set(args)]
    }),
  ]
  return `${lines.join('\n')}\n`
}

function fishFlag({ names, about, value }: Flag): string {
  const words = names.map((name) =>
    name.startsWith('--') ? `-l ${name.slice(2)}` : `-s ${name.slice(1)}`,
  )
  const takes =
    value === null
      ? []
      : value === 'file'
        ? ['-r', '-F']
        : value === 'anything'
          ? ['-x']
          : ['-x', `-a ${fishQuoted(value.join(' '))}`]
  return [...words, ...takes, `-d ${fishQuoted(about)}`].join(' ')
}

/** Quotes a text for fish, where a backslash escapes quotes and itself. */
function fishQuoted(text: string): string {
  return `'${text.replace(/[\\']/g, '\\$&')}'`
}
