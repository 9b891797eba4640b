/** One of the processes that share a modelled machine's disk, locks and ports. */
import {
  type Address,
  addressText,
  type Disk,
  type DiskFile,
  type Io,
  isLoopback,
  type Listener,
  type Network,
  sleep,
} from '../../../../src/io/io.ts'
import { Host } from '../environment/host.ts'
import type { SimStream } from '../environment/network.ts'
import type { ModelMachine } from './machine.ts'

const SYNC_MS = 1

export class ModelProcess {
  readonly machine: ModelMachine
  readonly io: Io
  readonly #host: Host
  readonly #onExit: ((status: number) => void)[] = []

  constructor(machine: ModelMachine, pid: number) {
    const { world, network, ip, bootMs } = machine
    this.machine = machine
    this.#host = new Host(world, network, ip)
    const io = this.#host.boot()
    const settling = (run: () => void) => (): void => {
      world.hasPromises = true
      run()
    }
    this.io = {
      random: io.random,
      clock: { ...io.clock, passedMs: () => world.nowMs - bootMs },
      timers: {
        after: (delayMs, run) => io.timers.after(delayMs, settling(run)),
        soon: (run) => io.timers.soon(settling(run)),
      },
      disk: this.#createDisk(),
      network: this.#createNetwork(io.network),
      process: { ...io.process, pid, machine: machine.machineId, boot: `${ip}-${bootMs}` },
    }
  }

  get isAlive(): boolean {
    return this.#host.isUp
  }

  owns(stream: SimStream): boolean {
    return stream.host === this.#host
  }

  onExit(listener: (status: number) => void): void {
    this.#onExit.push(listener)
  }

  exit(status = 0): void {
    if (!this.isAlive) return
    this.#host.kill()
    this.machine.world.hasPromises = true
    for (const listener of this.#onExit.toReversed()) listener(status)
  }

  /** A dead process starts no work, and receives no result. */
  whileAlive<T>(work: () => Promise<T>): Promise<T> {
    this.machine.world.hasPromises = true
    return new Promise((resolve, reject) => {
      if (!this.isAlive) return
      work().then(
        (value) => this.isAlive && resolve(value),
        (error) => this.isAlive && reject(error),
      )
    })
  }

  #createDisk(): Disk {
    const { files, holders } = this.machine
    const { disk } = files
    const slowly = (work: () => Promise<void>): Promise<void> =>
      sleep(this.io.timers, SYNC_MS).then(work)
    const wrap = (file: DiskFile): DiskFile => ({
      read: (offset, length) => this.whileAlive(() => file.read(offset, length)),
      size: () => this.whileAlive(file.size),
      close: () => this.whileAlive(file.close),
      write: (chunks, offset) => slowly(() => file.write(chunks, offset)),
      datasync: () => slowly(file.datasync),
    })
    return {
      makeDirectory: (path) => this.whileAlive(() => disk.makeDirectory(path)),
      list: (path) => this.whileAlive(() => files.list(path)),
      readFile: (path) => this.whileAlive(() => disk.readFile(path)),
      open: (path, options) => this.whileAlive(() => disk.open(path, options).then(wrap)),
      rename: (from, to) => slowly(() => files.renameUnsynced(from, to)),
      remove: (path) => this.whileAlive(() => disk.remove(path)),
      syncDirectory: (path) => slowly(() => disk.syncDirectory(path)),
      freeBytes: () => this.whileAlive(() => disk.freeBytes()),
      adoptDirectory: () => this.whileAlive(() => disk.adoptDirectory()),
      isOutOfInodes: () => this.whileAlive(() => disk.isOutOfInodes()),
      sizeBytes: () => this.whileAlive(() => disk.sizeBytes()),
      fileId: (path) => this.whileAlive(() => disk.fileId(path)),
      lock: async (path) => {
        if (holders.get(path)?.isAlive) return null
        holders.set(path, this)
        return { release: async () => void holders.delete(path) }
      },
    }
  }

  /** Loopback addresses and Unix sockets get names that no other machine uses. */
  #createNetwork(network: Network): Network {
    const { machine } = this
    const routed = ({ host, port }: Address): Address => ({
      host: isLoopback(host) || host.startsWith('unix:') ? `${machine.ip}/${host}` : host,
      port,
    })
    const listen: Network['listen'] = async (local, ...rest): Promise<Listener> => {
      await machine.assertFree([local])
      machine.holders.set(addressText(local), this)
      const listener = await network.listen(routed(local), ...rest)
      const close = (): Promise<void> => {
        machine.holders.delete(addressText(local))
        return listener.close()
      }
      return { close }
    }
    return {
      ...network,
      listen,
      listenAtFile: ({ path }, ...rest) => {
        machine.files.put(path, '')
        return listen({ host: `unix:${path}`, port: 0 }, ...rest)
      },
      connect: (remote, handler, tls) => network.connect(routed(remote), handler, tls),
    }
  }
}
