/** Shows the Raft checks the server of a modelled machine, across its restarts and the machine's reboots. */
import { DATA_DIRECTORY } from '../../../../src/procedures/names.ts'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { Server } from '../../../../src/server/server.ts'
import type { CheckedServer } from '../checks/invariants.ts'
import type { ModelMachine } from './machine.ts'
import type { ModelProcess } from './process.ts'

export class ObservedServer implements CheckedServer {
  readonly directory = DATA_DIRECTORY
  readonly lostIds = new Set<string>()
  readonly hasLostFiles = false
  isCorrupt = false
  keys: CheckedServer['keys']
  readonly #machine: ModelMachine
  #last: { readonly process: ModelProcess; readonly server: Server } | undefined

  constructor(machine: ModelMachine) {
    this.#machine = machine
  }

  observe(process: ModelProcess, server: Server, keys: CheckedServer['keys']): void {
    if (this.id !== null && this.id !== server.id) this.lostIds.add(this.id)
    // A rollback restores data that was set aside.
    this.lostIds.delete(server.id)
    this.#last = { process, server }
    this.keys = keys
  }

  get id(): string | null {
    return this.#last?.server.id ?? null
  }

  get group(): string | null {
    return this.#last?.server.group ?? null
  }

  get replica(): Replica | null {
    return this.#last?.process.isAlive ? this.#last.server.replica : null
  }

  get host(): CheckedServer['host'] {
    const { ip, files } = this.#machine
    const clock = this.#last?.process.io.clock
    return {
      name: ip,
      disk: files.disk,
      monotonicMs: clock?.monotonicMs() ?? 0,
      wallMs: clock?.wallMs() ?? 0,
      hasOutdatedLease: false,
    }
  }
}
