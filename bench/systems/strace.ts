/** Counts a process's syncs with strace, if that is installed and permitted. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { eventually } from '../../test/support/eventually.ts'
import { findProgram } from './programs.ts'

/** @returns a function that stops tracing and returns the count, or null if tracing failed. */
export async function traceSyncs(pids: readonly number[]): Promise<() => Promise<number | null>> {
  const path = findProgram('strace')
  if (path === null) return async () => null
  const args = [
    '-f',
    '-c',
    '-e',
    'trace=fdatasync,fsync',
    ...pids.flatMap((pid) => ['-p', `${pid}`]),
  ]
  const child = spawn(path, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  let text = ''
  child.stderr.on('data', (chunk) => {
    text += chunk
  })
  const ended = once(child, 'exit')
  const isAttached = () => pids.every((pid) => text.includes(`Process ${pid} attached`))
  await eventually('strace', () => isAttached() || child.exitCode !== null)
  return async () => {
    if (child.exitCode === null) child.kill('SIGINT')
    await ended
    return isAttached() ? countCalls(text) : null
  }
}

/** Parses strace's summary. Columns: % time, seconds, usecs/call, calls, errors, syscall. */
function countCalls(text: string): number {
  const calls = text.matchAll(/^\s*[\d.]+\s+[\d.]+\s+\d+\s+(\d+)\s.*\bf(?:data)?sync$/gm)
  return [...calls].reduce((sum, [, count]) => sum + Number(count), 0)
}
