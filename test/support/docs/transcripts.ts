/**
 * Runs the `console` blocks of the manual; CONTRIBUTING.md describes their markup.
 *
 * Each page is one bash session in its own Linux namespaces. It can therefore use the default ports,
 * cannot find a server of the host, and leaves no process behind.
 */
import { execFile, spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { makeDirectory } from '../processes.ts'
import { ROOT } from '../root.ts'
import { withoutWaitingLines } from '../waiting-lines.ts'
import { excerptOf } from './excerpts.ts'

export interface Step {
  readonly command: string
  /** Standard output and standard error. */
  readonly output: string
  readonly isHidden: boolean
  readonly mustFail: boolean
}

const PART = /^<!-- run: (.*) -->$|^```console( error)?\n([\s\S]*?)^```$/gm
export const NAMESPACES = [
  '--map-root-user',
  '--net',
  '--pid',
  '--fork',
  '--kill-child',
  '--mount-proc',
]
const TOOLS = ['ip', 'nc', 'curl', 'openssl', 'memcached']
/** Stands for the temporary working directory in the output. */
const SHOWN_DIRECTORY = '/home/user'
export const PAGE_TIMEOUT_MS = 180_000

/** Commands look in /run for the host's service, so that is hidden. The session is already root. */
const PRELUDE = `
ip link set lo up && mount -t tmpfs tmpfs /run && mount --bind -o ro "$ROOT/dist" ../dist || exit
sudo() { "$@"; }
await() { until "$@"; do sleep 0.2; done; }
gone() { ! kill -0 "$@"; }
serve() { raftcached serve -d -P pid --data demo "$@"; }
up() { : > up.log; raftcached up "$@" >> up.log 2>&1 & UP=$!; await grep -q Ctrl-C up.log; }
down() { kill $UP; wait $UP; }
`

const read = (page: string): string => readFileSync(join(ROOT, page), 'utf8')

export const MANUAL = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.md'))
  .map((path) => `docs/${path}`)

/** The pages whose examples a reader follows. */
export const PAGES = [
  'README.md',
  ...MANUAL.filter((page) => /^docs\/(tutorial|guarantees|guides|deployments)\b/.test(page)),
  ...['client', 'library', 'node-api', 'protocol'].map((name) => `docs/reference/${name}.md`),
]

export function canRunPages(): boolean {
  return spawnSync('unshare', [...NAMESPACES, 'bash', '-c', `hash ${TOOLS.join(' ')}`]).status === 0
}

function stepsOfBlock(block: string, endsInError: boolean): Step[] {
  const parts = block.split(/^\$ /m).slice(1)
  return parts.map((part, at) => {
    const end = part.search(/(?<!\\)\n/)
    return {
      command: part.slice(0, end),
      output: part.slice(end + 1).trimEnd(),
      isHidden: false,
      mustFail: endsInError && at === parts.length - 1,
    }
  })
}

export function hiddenStep(command: string): Step {
  return { command, output: '', isHidden: true, mustFail: false }
}

/** The commands in a part of a page, with the output that the page shows. */
export function stepsIn(markdown: string): Step[] {
  return [...markdown.matchAll(PART)].flatMap(([, hidden, error, block = '']) =>
    hidden === undefined ? stepsOfBlock(block, error !== undefined) : [hiddenStep(hidden)],
  )
}

export function stepsOf(page: string): Step[] {
  return stepsIn(read(page))
}

/** Imitates the tarball, because advice names commands by how they are installed. The prelude mounts dist. */
function install(directory: string): void {
  for (const name of ['bin', 'dist', 'libexec']) mkdirSync(join(directory, name))
  for (const name of ['package.json', 'node_modules']) {
    symlinkSync(join(ROOT, name), join(directory, name))
  }
  const node = join(directory, 'libexec', 'node')
  symlinkSync(process.execPath, node)
  // The README also shows npm's two short names.
  for (const name of ['raftcached', 'store', 'client']) {
    const launcher = `#!/bin/sh\nexec "${node}" "${directory}/dist/bin/${name}.js" "$@"\n`
    writeFileSync(join(directory, 'bin', name), launcher, { mode: 0o755 })
  }
}

/** The page's commands, with the output that they have now. @throws at an unexpected exit status. */
export async function runPage(
  page: string,
  steps: readonly Step[] = stepsOf(page),
): Promise<Step[]> {
  const directory = makeDirectory()
  const home = join(directory, 'home')
  const fileOf = (at: number): string => join(directory, `${at}.out`)
  const outputOf = (at: number): string =>
    readFileSync(fileOf(at), 'utf8')
      .replaceAll(home, SHOWN_DIRECTORY)
      .replace(/[ \r]+$/gm, '')
      // Bash reports a killed background job during whichever command follows.
      .replace(/^bash: line \d+: +\d+ Killed.*\n/gm, '')
      .trimEnd()
  try {
    mkdirSync(home)
    install(directory)
    const lines = steps.map(
      ({ command, mustFail }, at) =>
        `${mustFail ? '! ' : ''}{ ${command}\n} < /dev/null > "${fileOf(at)}" 2>&1 || exit`,
    )
    const script = PRELUDE + lines.join('\n')
    await promisify(execFile)('unshare', [...NAMESPACES, 'bash', '--norc', '-c', script], {
      cwd: home,
      env: { PATH: `${directory}/bin:${process.env.PATH}`, HOME: home, ROOT },
      timeout: PAGE_TIMEOUT_MS,
      killSignal: 'SIGKILL',
    }).catch((error) => {
      const at = steps.findLastIndex((_, each) => existsSync(fileOf(each)))
      if (at < 0) throw error
      const reason = error.killed ? 'timeout' : 'unexpected exit status'
      throw new Error(`${page}: ${reason}\n$ ${steps[at]?.command}\n${outputOf(at)}`)
    })
    return steps.map((step, at) => {
      if (step.isHidden) return step
      const output = withoutWaitingLines(outputOf(at)).trimEnd()
      return { ...step, output: excerptOf(output, step.output) }
    })
  } finally {
    rmSync(directory, { recursive: true, maxRetries: 3 })
  }
}

/** Replaces the output in the page's blocks with that of `steps`. */
export function rewritePage(page: string, steps: readonly Step[]): void {
  const shown = steps.filter(({ isHidden }) => !isHidden)
  const text = read(page).replace(PART, (part, hidden, error = '', block = '') => {
    if (hidden !== undefined) return part
    const lines = shown
      .splice(0, stepsOfBlock(block, false).length)
      .map(({ command, output }) => `$ ${command}\n${output}`.trimEnd())
    return [`\`\`\`console${error}`, ...lines, '```'].join('\n')
  })
  writeFileSync(join(ROOT, page), text)
}
