/**
 * Persists which servers were confirmed after a move of their data directory, and when
 * (fingerprint.ts). Without this file, after a restart of all machines, an original that returned
 * before its replacement would be accepted as that server.
 *
 *     settled <server id> <Unix ms> <server id> <Unix ms> … <crc32 seeded with the cluster id>\n
 */
import type { Io } from '../../../io/io.ts'
import { replaceFile } from '../../../io/replace-file.ts'
import { checkedLine, readCheckedLine, seedOf } from '../../../protocol/checked-line.ts'
import type { Duplicates } from '../../peers/duplicates.ts'

const SETTLED = 'settled'

export class ConfirmedMoves {
  readonly #io: Io
  readonly #directory: string
  readonly #seed: number
  readonly #duplicates: Duplicates
  #saved = ''
  #saving: Promise<void> = Promise.resolve()

  private constructor(io: Io, directory: string, clusterId: string, duplicates: Duplicates) {
    this.#io = io
    this.#directory = directory
    this.#seed = seedOf(clusterId)
    this.#duplicates = duplicates
  }

  /** Loads the saved confirmations into `duplicates`, and saves future ones. */
  static async open(
    io: Io,
    directory: string,
    clusterId: string,
    duplicates: Duplicates,
  ): Promise<ConfirmedMoves> {
    const settlements = new ConfirmedMoves(io, directory, clusterId, duplicates)
    const bytes = await io.disk.readFile(`${directory}/${SETTLED}`)
    const text = readCheckedLine(bytes?.toString('latin1') ?? '', settlements.#seed) ?? ''
    const [, ...words] = text.split(' ')
    for (let at = 0; at < words.length; at += 2) {
      duplicates.settled(words[at] ?? '', Number(words[at + 1]))
    }
    settlements.#saved = text
    duplicates.onSettled = () => void settlements.save().catch(() => {}) // the next save retries
    return settlements
  }

  /** Resolves once all confirmations in `duplicates` are durable. */
  save(): Promise<void> {
    this.#saving = this.#saving.catch(() => {}).then(() => this.#write())
    return this.#saving
  }

  async #write(): Promise<void> {
    const text = [SETTLED, ...this.#duplicates.settlements.flat()].join(' ')
    if (text === this.#saved || text === SETTLED) return
    const line = Buffer.from(checkedLine(text, this.#seed))
    await replaceFile(this.#io.disk, this.#directory, SETTLED, [line])
    this.#saved = text
  }
}
