/** Small real disks. Mounting them needs root on Linux. */
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { makeDirectory } from './processes.ts'

const mounts: string[] = []

/** Mounts a disk, or resizes the one that is mounted there. */
export function mount(directory: string, bytes: number): void {
  const isThere = mounts.includes(directory)
  const options = `${isThere ? 'remount,' : ''}size=${bytes}`
  execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', directory], { stdio: 'ignore' })
  if (!isThere) mounts.push(directory)
}

export function unmountAll(): void {
  for (const directory of mounts.splice(0)) execFileSync('umount', [directory])
}

export function canMount(): boolean {
  const directory = makeDirectory()
  try {
    mount(directory, 2 ** 20)
    unmountAll()
    return true
  } catch {
    return false
  } finally {
    rmSync(directory, { recursive: true })
  }
}
