/** A memcached that answers the requests of a copy, and has the warm restart of `-e`. It never evicts or expires an item. */
import type { Io, Stream } from '../../../../src/io/io.ts'
import { MIB } from '../../../../src/protocol/bytes.ts'
import type { Launch } from './service-manager.ts'

interface Item {
  readonly value: string
  readonly flags: string
  /** In Unix seconds; -1 for never. */
  readonly expiresS: number
  readonly casUnique: number
}

/** The last value of each option, by its letter. */
type Options = Readonly<Record<string, string | undefined>>

export async function runMemcachedProgram({
  process,
  command,
}: Launch): Promise<(signal: string) => void> {
  const {
    io,
    machine: { files },
  } = process
  const config = files.disk.bytes(command[1] ?? '').toString()
  const options: Options = Object.fromEntries(
    [...config.matchAll(/^-(\w) (.*)$/gm)].map((match) => match.slice(1)),
  )
  const { e: memoryFile, s: path, l: host = '', p: port } = options
  const nowS = (): number => Math.floor(io.clock.wallMs() / 1_000)
  const metaFile = `${memoryFile}.meta`
  const isWarm = Number(files.textOf(metaFile)?.split(' ')[1]) < nowS()
  const items = new Map<string, Item>(isWarm ? JSON.parse(files.textOf(`${memoryFile}`) ?? '') : [])
  await files.remove(metaFile)
  const memcached = new Memcached(io, options, items)
  const accept = (stream: Stream): void => {
    const onData = memcached.serve(stream, path ? 0 : process.machine.listingMs)
    stream.handle({
      onData: path ? onData : process.machine.firewall.filter(process, stream, onData),
      onEnd: () => stream.destroy(),
      onClose: () => {},
    })
  }
  if (path) await io.network.listenAtFile({ path, mode: 0o700 }, accept)
  else await io.network.listen({ host, port: Number(port) }, accept)
  return (signal) => {
    if (signal === 'SIGUSR1' && memoryFile) {
      files.put(memoryFile, JSON.stringify([...items]))
      files.put(metaFile, `Kstop_time ${nowS()}\n`)
    }
    process.exit()
  }
}

class Memcached {
  readonly #io: Io
  readonly #options: Options
  readonly #items: Map<string, Item>
  readonly #startS: number
  #lastUnique: number
  #deleteCount = 0

  constructor(io: Io, options: Options, items: Map<string, Item>) {
    this.#io = io
    this.#options = options
    this.#items = items
    this.#startS = this.#nowS
    this.#lastUnique = Math.max(0, ...[...items.values()].map(({ casUnique }) => casUnique))
  }

  get #nowS(): number {
    return Math.floor(this.#io.clock.wallMs() / 1_000)
  }

  /** No value may contain a line break. @returns the handler of the stream's data. */
  serve(stream: Stream, listingMs: number): (chunk: Buffer) => void {
    let rest = ''
    return (chunk) => {
      const isSlow = listingMs > 0 && (rest + chunk).includes('metadump')
      const lines = (rest + chunk.toString('latin1')).split('\r\n')
      const replies: string[] = []
      for (;;) {
        const lineCount = lines[0]?.startsWith('ms ') ? 2 : 1
        if (lines.length <= lineCount) break
        const [request = '', value = ''] = lines.splice(0, lineCount)
        replies.push(...this.#answer(request.split(' '), value))
      }
      rest = lines.join('\r\n')
      if (replies.length === 0) return
      const reply = (): void => void stream.write(`${replies.join('\r\n')}\r\n`)
      if (isSlow) this.#io.timers.after(listingMs, reply)
      else reply()
    }
  }

  #answer([verb, key = '', ...flags]: readonly string[], value: string): string[] {
    switch (verb) {
      case 'mn':
        return ['MN']
      case 'stats':
        return [...Object.entries(this.#stats(key)).map((stat) => `STAT ${stat.join(' ')}`), 'END']
      case 'lru_crawler':
        return key === 'metadump' ? [...this.#dump(), 'END'] : ['OK']
      case 'mg':
      case 'ms':
      case 'md':
        return this.#answerMeta(
          verb,
          key,
          Object.fromEntries(flags.map((flag) => [flag[0], flag.slice(1)])),
          value,
        )
      default:
        return ['ERROR']
    }
  }

  #answerMeta(verb: string, key: string, flags: Options, value: string): string[] {
    const item = this.#items.get(key)
    const opaque = flags.O ? ` O${flags.O}` : ''
    if (verb === 'mg') {
      if (!item) return ['EN']
      const secondsLeft = item.expiresS === -1 ? -1 : item.expiresS - this.#nowS
      const fields = `c${item.casUnique} t${secondsLeft} f${item.flags} s${item.value.length}${opaque}`
      return 'v' in flags ? [`VA ${item.value.length} ${fields}`, item.value] : [`HD ${fields}`]
    }
    if (!item && (verb === 'md' || flags.C)) return [`NF${opaque}`]
    if (flags.C && Number(flags.C) !== item?.casUnique) return [`EX${opaque}`]
    if (item && flags.M === 'E') return [`NS${opaque}`]
    if (verb === 'md') {
      this.#items.delete(key)
      this.#deleteCount++
      return [`HD${opaque}`]
    }
    const expiresS = Number(flags.T) > 0 ? this.#nowS + Number(flags.T) : -1
    this.#items.set(key, { value, flags: flags.F ?? '0', expiresS, casUnique: ++this.#lastUnique })
    return [`HD c${this.#lastUnique}${opaque}`]
  }

  #dump(): string[] {
    return [...this.#items].map(
      ([key, { expiresS, casUnique }]) =>
        `key=${encodeURIComponent(key)} exp=${expiresS} la=${this.#startS} cas=${casUnique} fetch=no cls=1 size=96`,
    )
  }

  #stats(group: string): Record<string, string | number> {
    const { l: host, p: port, m: mib, s: path = 'NULL', e: memoryFile = '(null)' } = this.#options
    if (group === 'conns') return { '1:addr': `tcp:${host}:${port}`, '1:state': 'conn_listening' }
    if (group === 'settings') {
      return {
        maxbytes: Number(mib) * MIB,
        item_size_max: MIB,
        growth_factor: 1.25,
        chunk_size: 48,
        slab_chunk_max: MIB / 2,
        evictions: 'on',
        domain_socket: path,
        memory_file: memoryFile,
      }
    }
    return {
      pid: this.#io.process.pid,
      version: '1.6.18',
      time: this.#nowS,
      uptime: this.#nowS - this.#startS,
      curr_items: this.#items.size,
      evictions: 0,
      cmd_flush: 0,
      delete_hits: this.#deleteCount,
    }
  }
}
