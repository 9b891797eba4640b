/** Runs a procedure as a process of a modelled machine, and interrupts it at a call to the host. */
import { sleep } from '../../../../src/io/io.ts'
import type { ServiceHost } from '../../../../src/io/service-host.ts'
import { ProcedureRun } from '../../../../src/procedures/run.ts'
import { completeIn } from '../service-host/complete.ts'
import type { ModelMachine } from '../service-host/machine.ts'

export const INTERRUPTIONS = ['failure', 'kill', 'reboot'] as const
export const REBOOT_MS = 300
const CHANGE_MS = [1, 15] as const
/** These calls change nothing, and take no time. */
const READS: readonly string[] = [
  'systemdVersion',
  'units',
  'unitText',
  'readFile',
  'stat',
  'list',
  'userIds',
  'isProcessOf',
  'addressTowards',
  'assertFree',
  'canHoldPorts',
] satisfies (keyof ServiceHost)[]

export interface Interruption {
  readonly kind: (typeof INTERRUPTIONS)[number]
  /** The index of the call that does not take effect. */
  readonly call: number
  /** Lets the call begin, so that a kill or a reboot strikes amid a start, a stop or a copy. */
  readonly delayMs?: number
}

export interface HostCall {
  readonly text: string
  /** false if only a read has happened since the previous call began. A kill at either call is then the same. */
  readonly isDistinct: boolean
}

export interface CommandOutcome {
  readonly end: 'success' | Interruption['kind']
  readonly output: string
  readonly calls: readonly HostCall[]
}

/** @param onChange Called before each call that may change the machine. */
export async function runModelCommand(
  machine: ModelMachine,
  procedure: (run: ProcedureRun) => Promise<unknown>,
  interruption: Interruption | null = null,
  onChange: (method: string) => void = () => {},
): Promise<CommandOutcome> {
  const { world, ip } = machine
  const process = machine.spawn()
  const { timers } = process.io
  const calls: HostCall[] = []
  const lines: string[] = []
  let end: CommandOutcome['end'] = 'success'
  let lastReadMs: number | null = null

  const strike = async ({ kind, delayMs = 0 }: Interruption, text: string): Promise<void> => {
    if (kind === 'failure') throw new Error(`an injected failure of ${text}`)
    timers.after(delayMs, () => {
      world.trace('!', () => kind)
      end = kind
      if (kind === 'reboot') machine.reboot(REBOOT_MS)
      else process.exit()
    })
    if (delayMs === 0) await new Promise(() => {})
  }
  const host = intercepted(machine.hostOf(process), async (name, text, call) => {
    const index = calls.push({ text, isDistinct: lastReadMs !== world.nowMs }) - 1
    const isRead = READS.includes(name)
    lastReadMs = isRead ? world.nowMs : null
    if (!isRead) world.trace(ip, () => `call ${index}: ${text}`)
    if (index === interruption?.call) await strike(interruption, text)
    if (!isRead) {
      onChange(name)
      await sleep(timers, world.between(...CHANGE_MS))
    }
    return process.whileAlive(call)
  })
  const say = (text: string): void => {
    lines.push(text)
    world.trace(ip, () => `> ${text}`)
  }
  const { signal } = new AbortController()
  const run = new ProcedureRun(host, {
    signal,
    say,
    note: say,
    warn: say,
    confirm: async () => {},
    choose: async (_, [first]) => first,
    askSecret: async () => '',
  })
  await completeIn(world, 'a command', () => {
    procedure(run)
      .catch((error) => {
        end = 'failure'
        say(`error: ${error.message}`)
      })
      .finally(() => process.exit())
    return new Promise((resolve) => process.onExit(resolve))
  })
  return { end, output: lines.join('\n'), calls }
}

/** Passes every asynchronous call through `around`. */
function intercepted(
  host: ServiceHost,
  around: (name: string, text: string, call: () => Promise<unknown>) => Promise<unknown>,
): ServiceHost {
  const { io, memoryBytes, isOwnAddress, ownAddresses, ...methods } = host
  const wrapped = Object.entries(methods).map(([name, method]) => [
    name,
    (...args: unknown[]) => {
      const text = typeof args[0] === 'string' ? `${name} ${args[0]}` : name
      return around(name, text, () => Reflect.apply(method, host, args))
    },
  ])
  return { io, memoryBytes, isOwnAddress, ownAddresses, ...Object.fromEntries(wrapped) }
}
