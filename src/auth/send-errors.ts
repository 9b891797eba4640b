/** Logs datagrams that could not be sent: at most one line a minute for each error code. */
import { type Address, addressText, type Clock, isDnsFailure, type OnSendError } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'

const PAUSE_MS = 60_000

/** @param local The address that the socket is bound to. */
export function logSendErrors(clock: Clock, logger: Logger, local: Address): OnSendError {
  const loggedMs = new Map<string | undefined, number>()
  return (error, to) => {
    const { code, message } = error
    const nowMs = clock.monotonicMs()
    if (nowMs - (loggedMs.get(code) ?? Number.NEGATIVE_INFINITY) < PAUSE_MS) return
    loggedMs.set(code, nowMs)
    const advice = isDnsFailure(error)
      ? 'check the host name and the DNS servers'
      : code === 'EINVAL'
        ? `--sip ${local.host} seems to be a loopback address: give an address that other machines can reach`
        : `check the route and the firewall, and that --sip ${local.host} can reach that address`
    logger.warn({}, `cannot send UDP to ${addressText(to)} (${message}): ${advice}`)
  }
}
