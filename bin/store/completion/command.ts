import { Argument, type Command } from 'commander'
import { clientProgram } from '../../client/program.ts'
import { printing } from '../../lib/output.ts'
import { completionScript, SHELLS, type Shell } from './scripts.ts'
import { wordsOf } from './words.ts'

export function register(program: Command): void {
  program
    .command('completion')
    .addArgument(new Argument('<shell>', 'for which').choices(SHELLS))
    .description('print a script that completes raftcached, store and client in a shell')
    .addHelpText(
      'after',
      `
To be sourced when the shell starts. It has what this version takes: nothing has to run,
and no cluster is asked.

Examples:
  source <(store completion bash)      in ~/.bashrc
  source <(store completion zsh)       in ~/.zshrc, after compinit
  store completion fish | source       in ~/.config/fish/config.fish`,
    )
    .action(async (shell: Shell) => {
      const client = clientProgram()
      const script = completionScript(shell, [wordsOf(program), wordsOf(client, 'prompt')])
      await printing(async (out) => out.line(script.trimEnd()))
    })
}
