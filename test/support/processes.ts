/** Helpers for tests that use real processes and files. */
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNodeIo } from '../../src/io/node-js.ts'
import { ROOT } from './root.ts'

export const io = createNodeIo()

/** Debian's interpreter, which sees Debian's packages; another one may be first in PATH. */
export const PYTHON = '/usr/bin/python3'

/** The path of a built command. */
export function commandPath(name: 'store' | 'client' | 'raftcached'): string {
  return join(ROOT, 'dist', 'bin', `${name}.js`)
}

export function makeDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'raftcached-test-'))
}

export async function kill(
  child: ChildProcess | null,
  signal: NodeJS.Signals = 'SIGKILL',
): Promise<void> {
  if (!child || child.exitCode !== null || child.signalCode !== null) return
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  child.kill(signal)
  await exited
}
