/**
 * The default limit on a test. It counts only the time that the test waits and the CPU time that it
 * uses, so a test that only computes cannot fail because the machine is slow or busy.
 */
const WAIT_MS_MAX = 60_000
/** Ends an endless loop that yields. With LONG=1, some tests compute for hours. */
const CPU_MS_MAX = process.env.LONG ? Number.POSITIVE_INFINITY : 30 * 60_000
const CHECK_MS = 1_000

// Tests may replace the global timers.
const { setInterval, clearInterval, performance } = globalThis

export async function unlessHung(
  run: () => unknown,
  { waitMsMax = WAIT_MS_MAX, cpuMsMax = CPU_MS_MAX, checkMs = CHECK_MS } = {},
): Promise<void> {
  const loopAtStart = performance.eventLoopUtilization()
  const cpuAtStart = process.cpuUsage()
  let timer: NodeJS.Timeout | undefined
  const hung = new Promise<never>((_, reject) => {
    timer = setInterval(() => {
      const { user, system } = process.cpuUsage(cpuAtStart)
      if (performance.eventLoopUtilization(loopAtStart).idle > waitMsMax) {
        reject(new Error(`Test timed out after waiting for ${waitMsMax} ms`))
      } else if ((user + system) / 1000 > cpuMsMax) {
        reject(new Error(`Test timed out after ${cpuMsMax} ms of CPU time`))
      }
    }, checkMs)
  })
  try {
    await Promise.race([run(), hung])
  } finally {
    clearInterval(timer)
  }
}
