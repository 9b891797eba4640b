/**
 * Finds the memory limit that Linux enforces on this process. A limit on any ancestor of its
 * cgroup, such as a systemd slice or a pod, applies too, but Node.js reads only the process's own.
 */

const ROOT = '/sys/fs/cgroup'

/** @returns the file's text; empty if it cannot be read. */
export type ReadText = (path: string) => string

/** @returns the lowest limit; infinity if there is none. */
export function cgroupMemoryBytes(read: ReadText): number {
  const limits = read('/proc/self/cgroup')
    .split('\n')
    .flatMap((line) => limitsOf(line, read))
  // An absent limit is empty, `max`, or a number larger than any machine's memory.
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0))
}

/**
 * The least memory that any of these cgroups has left, if Linux drops its page cache. Other services may
 * share a slice's limit. @returns infinity without a limit, and with version 1.
 */
export function cgroupSpareBytes(read: ReadText): number {
  const [, path = '..'] = /^0::(.*)$/m.exec(read('/proc/self/cgroup')) ?? []
  const spares = lineageOf(ROOT, path).flatMap((group) => {
    const cached = [...read(`${group}/memory.stat`).matchAll(/^(?:in)?active_file (\d+)$/gm)]
    const cachedBytes = cached.reduce((sum, [, bytes]) => sum + Number(bytes), 0)
    const usedBytes = Number(read(`${group}/memory.current`)) - cachedBytes
    const limits = ['max', 'high'].map((name) => Number(read(`${group}/memory.${name}`)))
    return limits.filter((bytes) => bytes > 0).map((bytes) => bytes - usedBytes)
  })
  return Math.min(...spares)
}

/** @param line `ID:CONTROLLERS:PATH`; version 2 names no controllers. */
function limitsOf(line: string, read: ReadText): string[] {
  const [, controllers, path = ''] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? []
  if (controllers === '') {
    return lineageOf(ROOT, path).flatMap((group) => [
      read(`${group}/memory.max`),
      read(`${group}/memory.high`),
    ])
  }
  if (!controllers?.split(',').includes('memory')) return []
  return lineageOf(`${ROOT}/${controllers}`, path).flatMap((group) => [
    read(`${group}/memory.limit_in_bytes`),
    // This also covers the ancestors that a container cannot see.
    /^hierarchical_memory_limit (\d+)$/m.exec(read(`${group}/memory.stat`))?.[1] ?? '',
  ])
}

/** The directories of a cgroup and its ancestors. In a container, some may not exist. */
function lineageOf(mount: string, path: string): string[] {
  const names = path.split('/').filter((name) => name !== '')
  if (names.includes('..')) return [] // the cgroup is outside this cgroup namespace
  return [mount, ...names.map((_, at) => `${mount}/${names.slice(0, at + 1).join('/')}`)]
}
