/**
 * Finds the processes that a command started, including those that have left its process group or
 * lost their parent. Node can neither adopt orphans nor create a cgroup, so a process counts if:
 *
 * - an earlier scan found it, or its parent counts;
 * - its environment contains the job's ID; or
 * - it has inherited the job's file descriptor (Linux only), which survives `env -i`.
 */
import fs from 'node:fs'
import { io } from '../../lib/io.ts'
import { listProcesses, type ProcessEntry, pathOfDescriptor } from './process-table.ts'

/** A list, because a command may itself run `raftcached client lock`. */
const JOBS_VARIABLE = 'RAFTCACHED_LOCK_JOBS'
const JOB_ID_BYTES = 12
/** Above the descriptors that shell scripts use. */
const MARKER_FD = 31
/** A harmless file that nothing else keeps open. */
const MARKER_PATH = `/proc/${process.pid}/comm`

type Stdio = ('inherit' | 'ignore' | number)[]

export class Descendants {
  readonly #jobId = io.random.hex(JOB_ID_BYTES)
  readonly #list: () => Iterable<ProcessEntry>
  /** Start times by process ID, as of the latest scan. */
  #known = new Map<number, number>()
  #self: ProcessEntry | undefined

  constructor(list = listProcesses) {
    this.#list = list
    this.#self = [...list()].find(({ pid }) => pid === process.pid)
  }

  /** This process, as of the latest scan. */
  get self(): ProcessEntry | undefined {
    return this.#self
  }

  /** Calls `spawn` with the options that mark a process and its descendants. */
  mark<T>(spawn: (env: NodeJS.ProcessEnv, stdio: Stdio) => T): T {
    const jobs = `${process.env[JOBS_VARIABLE] ?? ''} ${this.#jobId}`.trim()
    const env = { ...process.env, [JOBS_VARIABLE]: jobs }
    const stdio: Stdio = ['inherit', 'inherit', 'inherit']
    if (!fs.existsSync(MARKER_PATH)) return spawn(env, stdio)
    const marker = fs.openSync(MARKER_PATH, 'r')
    while (stdio.length < MARKER_FD) stdio.push('ignore')
    try {
      return spawn(env, [...stdio, marker])
    } finally {
      fs.closeSync(marker)
    }
  }

  /**
   * @param root The command's process ID, while it runs.
   * @param readsMarkers Without markers, a scan is cheap but misses new orphans.
   * @returns the command and its descendants, parents first.
   */
  scan(root: number | null, readsMarkers = true): ProcessEntry[] {
    const candidates: ProcessEntry[] = []
    const found = new Set<ProcessEntry>()
    // Markers are read as each process is listed, because it may be about to fork and exit.
    for (const entry of this.#list()) {
      const { pid, startTime } = entry
      if (pid === process.pid) this.#self = entry
      if (pid === process.pid || startTime < (this.#self?.startTime ?? 0)) continue
      candidates.push(entry)
      const isKnown = pid === root || this.#known.get(pid) === startTime
      if (isKnown || (readsMarkers && this.#isMarked(entry))) found.add(entry)
    }
    // The loop also visits the entries that it adds.
    for (const { pid } of found) {
      for (const entry of candidates) if (entry.parent === pid) found.add(entry)
    }
    this.#known = new Map([...found].map(({ pid, startTime }) => [pid, startTime]))
    return [...found].sort((a, b) => a.startTime - b.startTime)
  }

  #isMarked(entry: ProcessEntry): boolean {
    return (
      pathOfDescriptor(entry.pid, MARKER_FD) === MARKER_PATH ||
      entry.environmentIncludes(this.#jobId)
    )
  }
}
