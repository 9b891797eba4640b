/**
 * Keeps on disk which servers were confirmed after their data directory had been moved, and when
 * (place.ts).
 *
 * In: what `Twins` knows. Out: the same after a start. Without this file, an original could come
 * back after all machines were started again, before the server that took its place, and be taken
 * for that server.
 *
 *     settled <server id> <Unix ms> <server id> <Unix ms> … <crc32 seeded with the cluster id>\n
 */
import type { Io } from '../../io/io.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../protocol/checked-line.ts'
import type { Twins } from '../peers/duplicates.ts'

const SETTLED = 'settled'

export class ConfirmedMoves {
  readonly #io: Io
  readonly #directory: string
  readonly #seed: number
  readonly #twins: Twins
  #saved = ''
  #saving: Promise<void> = Promise.resolve()

  private constructor(io: Io, directory: string, clusterId: string, twins: Twins) {
    this.#io = io
    this.#directory = directory
    this.#seed = seedOf(clusterId)
    this.#twins = twins
  }

  /** Tells `twins` what is on the disk, and writes down what they learn from now on. */
  static async open(
    io: Io,
    directory: string,
    clusterId: string,
    twins: Twins,
  ): Promise<ConfirmedMoves> {
    const settlements = new ConfirmedMoves(io, directory, clusterId, twins)
    const bytes = await io.disk.readFile(`${directory}/${SETTLED}`)
    const text = readCheckedLine(bytes?.toString('latin1') ?? '', settlements.#seed) ?? ''
    const [, ...words] = text.split(' ')
    for (let at = 0; at < words.length; at += 2) {
      twins.settled(words[at] ?? '', Number(words[at + 1]))
    }
    settlements.#saved = text
    twins.onSettled = () => void settlements.save().catch(() => {}) // tried again with the next
    return settlements
  }

  /** Resolves once everything that `twins` knows is on the disk. */
  save(): Promise<void> {
    this.#saving = this.#saving.catch(() => {}).then(() => this.#write())
    return this.#saving
  }

  async #write(): Promise<void> {
    const text = [SETTLED, ...this.#twins.settlements.flat()].join(' ')
    if (text === this.#saved || text === SETTLED) return
    const line = Buffer.from(checkedLine(text, this.#seed))
    await replaceFile(this.#io.disk, this.#directory, SETTLED, [line])
    this.#saved = text
  }
}
