/** `raftcached completion`: prints the completion script for a shell. */
import { Argument, type Command } from 'commander'
import { clientProgram } from '../../client/program.ts'
import { printing } from '../../lib/output.ts'
import { completionScript, SHELLS, type Shell } from './scripts.ts'
import { wordsOf } from './words.ts'

export function register(program: Command): void {
  program
    .command('completion')
    .addArgument(new Argument('<shell>', 'the target shell').choices(SHELLS))
    .description('print a shell completion script for raftcached, store and client')
    .addHelpText(
      'after',
      `
Source the script when the shell starts. It lists the commands and flags of this version, and
never runs a program or contacts a cluster.

Examples:
  source <(raftcached completion bash)      in ~/.bashrc
  source <(raftcached completion zsh)       in ~/.zshrc, after compinit
  raftcached completion fish | source       in ~/.config/fish/config.fish`,
    )
    .action(async (shell: Shell) => {
      const script = completionScript(shell, [
        { ...wordsOf(program), name: 'store' },
        { ...wordsOf(clientProgram(), 'prompt'), name: 'client' },
      ])
      await printing(async (out) => out.line(script.trimEnd()))
    })
}
