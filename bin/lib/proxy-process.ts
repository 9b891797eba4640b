/**
 * Runs `raftcached proxy` beside a load balancer. It has a process of its own, so that its load
 * cannot delay the load balancer's failure detector.
 */
import { addressText, isWildcardAddress } from '../../src/io/io.ts'
import type { Logger } from '../../src/io/logger.ts'
import { programPath } from './command-line.ts'
import type { SecurityFlags } from './credentials/security.ts'
import { argumentsOf, forkMember } from './fork-member.ts'
import { io } from './io.ts'
import { STARTED, Supervisor } from './supervisor.ts'

/** The load balancer's flags. */
interface BalancerFlags extends SecurityFlags {
  readonly cip: string
  readonly cport: number
  readonly hport?: number
  readonly httpHost?: readonly string[]
  readonly proxy?: number
}

interface Stoppable {
  stop(): Promise<void>
}

export function proxyArguments(flags: BalancerFlags): string[] {
  const { cip, cport, hport, proxy, tlsCert, tlsKey, tlsCa, tlsOptional } = flags
  const lb = addressText({ host: isWildcardAddress(cip) ? 'localhost' : cip, port: cport })
  const http = { hport: hport === 0 ? 0 : null, httpHost: flags.httpHost?.join() }
  const tls = { tlsCert, tlsKey, tlsCa, tlsOptional, memberTls: tlsCert !== undefined }
  return ['proxy', ...argumentsOf({ lb, cip, cport: proxy, ...http, ...tls })]
}

/** Starts the proxy, and stops the load balancer if that fails. It is restarted if it crashes or hangs. */
export function withProxy(
  balancer: Stoppable,
  logger: Logger,
  flags: BalancerFlags,
): Promise<Stoppable> {
  if (!flags.proxy) return Promise.resolve(balancer)
  return new Promise((resolve, reject) => {
    const stop = async () => {
      await supervisor.stop()
      await balancer.stop()
    }
    const proxy = { name: 'the proxy', args: proxyArguments(flags), isWatched: true }
    const supervisor = new Supervisor([proxy], {
      io,
      fork: (args) =>
        forkMember(programPath(), args, false).on('message', (message) => {
          if (message !== STARTED) return
          supervisor.becomeReady()
          resolve({ stop })
        }),
      say: (text) => (text === 'stopping' ? undefined : logger.warn({}, text)),
      restart: true,
      onFailure() {
        const error = new Error(`the proxy on port ${flags.proxy} could not start: see its message`)
        void balancer.stop().finally(() => reject(error))
      },
    })
    supervisor.start()
  })
}
